#include "sim/run/long_ids.h"

#include "core/backup/restore.h"
#include "core/base/assert.h"
#include "core/log/whole_file.h"
#include "core/meta/topic_ids.h"
#include "core/node/data_folder.h"
#include "core/replica/promise.h"
#include "sim/base/archive_source.h"
#include "sim/base/phases.h"
#include "sim/workload/workload.h"

namespace mortar::sim {
namespace {

constexpr LeaderEpoch ARCHIVE_EPOCH(1);

// The values of the parameter.
enum class LongIds : std::uint8_t {
    CROSSING = 1,      // 65531, 65533, 65537, ...
    LIKE_A_TOPIC = 2,  // 1, 65537, ...: the first two are equal in their low 16 bits
    // 131071 and its dead-letter topic have the low 16 bits of the ledger and the metadata.
    LIKE_RESERVED = 3
};

// No mutation sets this counter, so it is changed in the encoded state.
Catalog with_pairs_made(const Catalog& catalog, std::uint32_t count) {
    ByteVector state;
    catalog.encode(state);
    ByteReader reader(state);
    ByteVector changed;
    ByteWriter writer(changed);
    writer.bytes(reader.bytes(sizeof(MutationId) + sizeof(LeaderEpoch)));
    (void)reader.u16();
    if (count <= SHORT_PAIR_COUNT) {
        writer.u16(static_cast<std::uint16_t>(count));
    } else {
        writer.u16(UINT16_MAX);
        writer.u32(count);
    }
    writer.bytes(reader.rest());
    return Catalog::decode(changed).value();
}

Catalog archived_catalog(const Params& params) {
    Catalog catalog;
    catalog.apply({MutationId(1), ARCHIVE_EPOCH, 0, FormatRaised{initial_format(params)}});
    const auto kind = static_cast<LongIds>(params["long_ids"]);
    if (kind == LongIds::CROSSING) return with_pairs_made(catalog, SHORT_PAIR_COUNT - 2);
    if (kind == LongIds::LIKE_RESERVED) return with_pairs_made(catalog, 2 * SHORT_PAIR_COUNT);
    catalog.apply({MutationId(2), ARCHIVE_EPOCH, 0,
                   TopicCreated{topic_name(0), static_cast<std::uint16_t>(params["partitions"])}});
    return with_pairs_made(catalog, SHORT_PAIR_COUNT);
}

// A freshly restored node that misses the first election counts as a lost disk, which the fault budget of a run has no room for.
// With an ordinary cluster id, all nodes are members from the start.
Result<void> make_member(Fiber& fiber, SimDisk& disk, NodeId node_id, std::uint16_t format) {
    Promise promise = MORTAR_TRY(decode_promise(disk.durable_read("replica/state").value()));
    promise.cluster_id.fill(std::byte{0x5A});
    MORTAR_TRY(save_promise(fiber, disk, promise));
    const std::string identity = print_identity({node_id, promise.cluster_id, false, format});
    MORTAR_TRY(replace_file(fiber, disk, "", "identity", as_byte_span(identity)));
    return {};
}

Result<void> restore_from(Fiber& fiber, BrokerNode& broker, const BackupManifest& manifest) {
    ByteVector archive;
    backup::ArchiveWriter writer([&archive](Fiber&, ByteSpan bytes) -> Result<void> {
        ByteWriter(archive).bytes(bytes);
        return {};
    });
    MORTAR_TRY(writer.add(fiber, backup::Section::MANIFEST, manifest.encode()));
    MORTAR_TRY(writer.add(fiber, backup::Section::END, {}));
    Env env = broker.node().env();
    const Config config = broker.options().config;
    MORTAR_TRY(backup::restore(fiber, env, config, archive_source(archive), nullptr,
                               {.skipped_topic_count = 0}));
    return make_member(fiber, broker.node().disk(), config.node_id, manifest.catalog.format());
}

}  // namespace

void restore_cluster_with_long_ids(RunState& state) {
    const BackupManifest manifest{1, state.world.wall_start_unix_ms(), ARCHIVE_EPOCH,
                                  archived_catalog(state.params)};
    const std::size_t founder_count = state.params["nodes"];
    std::size_t left = founder_count;
    for (const auto& broker : std::span(state.brokers).first(founder_count)) {
        broker->node().scheduler().spawn("operator", [&, &own = *broker](Fiber& fiber) {
            const Result<void> restored = restore_from(fiber, own, manifest);
            MORTAR_ASSERT(restored.ok());
            --left;
        });
    }
    while (left > 0 && state.world.step(MonoTime{} + SETUP)) {
    }
    MORTAR_ASSERT(left == 0);
}

}  // namespace mortar::sim
