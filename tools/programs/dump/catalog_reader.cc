#include "tools/programs/dump/catalog_reader.h"

#include <map>

#include "core/log/whole_file.h"
#include "core/meta/metadata_format.h"
#include "tools/programs/dump/input.h"

namespace mortar::dump {
namespace {

void read_mutations(ByteSpan file, std::map<MutationId, Mutation>& into) {
    const bool has_blocks = check_metadata_log_head(file, {}).ok() && has_block_layout(file);
    const Layout layout = metadata_log_layout(has_blocks, {});
    for (std::size_t at = layout.unit_bytes(); at < file.size();) {
        const Result<RawMetadataRecord> record = parse_metadata_record(file.subspan(at));
        if (!record.ok()) return;
        const Result<Mutation> mutation = decode_metadata_record(*record);
        if (!mutation.ok()) return;
        into.insert_or_assign(mutation->mutation_id, *mutation);
        at += layout.ceil(record->record_bytes());
    }
}

}  // namespace

Catalog read_catalog(const std::string& directory, const std::vector<std::string>& names) {
    Catalog catalog;
    std::map<MutationId, std::string> logs;
    for (const std::string& name : names) {
        const std::string path = join_path(directory, name);
        if (const auto first = parse_metadata_log_name(name)) logs.emplace(*first, path);
        if (!parse_metadata_snapshot_name(name)) continue;
        const Result<ByteVector> bytes = read_whole(path);
        if (!bytes.ok()) continue;
        Result<Catalog> snapshot = parse_metadata_snapshot(*bytes, path);
        if (snapshot.ok() && snapshot->last_mutation() > catalog.last_mutation())
            catalog = std::move(snapshot).value();
    }
    std::map<MutationId, Mutation> mutations;
    for (const auto& [first, path] : logs) {
        // A file ends where the next one begins.
        mutations.erase(mutations.lower_bound(first), mutations.end());
        if (const Result<ByteVector> bytes = read_whole(path); bytes.ok())
            read_mutations(*bytes, mutations);
    }
    for (const auto& [mutation_id, mutation] : mutations) {
        if (mutation_id == catalog.last_mutation().next() &&
            mutation.leader_epoch >= catalog.last_leader_epoch() &&
            catalog.validate(mutation.body).ok())
            catalog.apply(mutation);
    }
    return catalog;
}

}  // namespace mortar::dump
