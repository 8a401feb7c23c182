// A client decodes the catalog of its backup, and release 0.3.0 knows only storage format 3. It gets an archive in that format.
#pragma once

#include "core/meta/catalog.h"

namespace mortar::backup {

// A client names its newest format in the backup's id, which older brokers take as it is, and which also reaches a new leader.
std::uint64_t new_backup_id(std::uint64_t random);
bool needs_format_3(std::uint64_t backup_id, const Catalog& catalog);

// UPGRADE_REQUIRED names a setting that would be lost.
Result<void> check_fits_format_3(const Catalog& catalog);
Result<Catalog> catalog_in_format_3(Catalog catalog);
// For records of $kafka.offsets. The restored groups count as just used.
Result<ByteVector> without_group_usage(ByteSpan records);

}  // namespace mortar::backup
