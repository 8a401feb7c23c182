// Prints one record, with the messages, the ledger events or the envelope in it.
#pragma once

#include "core/log/record.h"

namespace mortar::dump {

// --values
void enable_values();
// False if its contents are corrupt.
bool print_record(const Record& record, std::size_t file_offset, bool first_of_batch);

}  // namespace mortar::dump
