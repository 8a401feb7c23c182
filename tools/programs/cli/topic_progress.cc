#include "tools/programs/cli/topic_progress.h"

#include <fmt/format.h>

#include "core/base/json.h"
#include "tools/programs/cli/inventory.h"
#include "tools/programs/cli/table.h"
#include "tools/programs/cli/text.h"

namespace mortar::cli {
namespace {
using nlohmann::ordered_json;

std::string compaction_text(const ordered_json& compaction) {
    const auto field = [&](const char* name) { return as_column(field_or_null(compaction, name)); };
    std::string text = field_or_null(compaction, "compacted_through") == 0
                           ? "not compacted yet"
                           : "compacted through sequence " + field("compacted_through");
    text += ", backlog " + as_column(size_column(field_or_null(compaction, "backlog_bytes")));
    if (compaction.contains("pass_end"))
        text += fmt::format("; a pass is at sequence {} of {}", field("pass_position"),
                            field("pass_end"));
    if (compaction.contains("error")) text += "; delayed: " + field("error");
    return text;
}

std::string transaction_text(const ordered_json& transaction) {
    const auto field = [&](const char* name) {
        return as_column(field_or_null(transaction, name));
    };
    const std::string text =
        fmt::format("consumers wait at sequence {} for {} (producer {})", field("first_seq"),
                    transaction.contains("id") ? "transaction " + field("id") : "a transaction",
                    field("producer_id"));
    return text + (transaction.contains("age_ms")
                       ? fmt::format(", open for {} of at most {} ms", field("age_ms"),
                                     field("timeout_ms"))
                       : "");
}

}  // namespace

ordered_json progress_json(const PartitionProgress& progress) {
    std::string text;
    JsonWriter writer(text);
    writer.begin_object();
    progress.write_json(writer);
    writer.end_object();
    return ordered_json::parse(text);
}

void explain_progress(const ordered_json& partition) {
    const std::string index = as_column(partition.at("partition"));
    if (partition.contains("compaction"))
        print_stderr("partition {}: {}\n", index, compaction_text(partition.at("compaction")));
    if (partition.contains("transaction"))
        print_stderr("partition {}: {}\n", index, transaction_text(partition.at("transaction")));
}

ordered_json mirror_json(const MirrorStatus& mirror) {
    std::string text;
    JsonWriter writer(text);
    mirror.write_json(writer);
    return ordered_json::parse(text);
}

void explain_mirror(const ordered_json& mirror) {
    std::string text = "read-only mirror: " + as_column(field_or_null(mirror, "state"));
    if (mirror.contains("lag")) text += ", lag " + as_column(mirror.at("lag"));
    if (mirror.contains("cause")) text += ": " + as_column(mirror.at("cause"));
    print_stderr("{}\n", text);
}

}  // namespace mortar::cli
