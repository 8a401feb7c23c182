// Objects come from outside the cluster, so their decoders must refuse whatever was done to them.
#include <gtest/gtest.h>
#include <rapidcheck/gtest.h>

#include "core/base/hash.h"
#include "core/cold/object_format.h"

namespace mortar::object_format_test {
namespace {

constexpr PartitionKey SOURCE{TopicId(70'001), PartitionIndex(2)};

struct Sample {
    BuiltObject object;
    ByteVector records;
    AbortList aborted;
};

std::size_t below(std::size_t end) {
    return *rc::gen::resize(rc::kNominalSize, rc::gen::inRange<std::size_t>(0, end));
}

Sample any_object() {
    Sample sample;
    for (std::uint64_t marker = 2; marker < 200; marker += 1 + below(30))
        sample.aborted.add(
            {ProducerId(1 + below(3)), Sequence(1 + below(marker - 1)), Sequence(marker)});
    ObjectBuilder builder(SOURCE, "orders", {1 + below(6000), 1 + below(600)});
    Record record{Sequence(1 + below(9)), {}, {}, 5, LeaderEpoch(1), RecordKind::CLIENT, {}, {}};
    for (std::size_t left = 1 + below(40); left > 0; --left) {
        const bool is_gap = below(5) == 0;
        const ByteVector value(is_gap ? 0 : below(200), std::byte{7});
        record.kind = is_gap ? RecordKind::GAP : RecordKind::CLIENT;
        record.span = is_gap ? 1 + below(9) : 1;
        record.value = value;
        if (below(6) == 0) record.leader_epoch = record.leader_epoch.next();
        if (builder.add({&record, 1}, sample.aborted) == 0) break;
        encode_record(sample.records, record);
        record.sequence = record.last().next();
    }
    sample.object = std::move(builder).finish("a/b", nullptr);
    return sample;
}

ByteVector bytes_of(const BuiltObject& object, std::size_t block) {
    const BlockEntry& entry = object.entry.blocks.at(block);
    const ByteSpan bytes = ByteSpan(*object.bytes).subspan(entry.offset, entry.size_bytes);
    return {bytes.begin(), bytes.end()};
}

void corrupt(ByteVector& bytes) {
    if (below(4) == 0) return bytes.resize(below(bytes.size()));
    bytes.at(below(bytes.size())) ^= static_cast<std::byte>(1 + below(255));
}

RC_GTEST_PROP(ObjectFormat, blocks_have_the_records_and_the_aborts_that_overlap_them, ()) {
    const Sample sample = any_object();
    const ObjectDescription described = describe_object(*sample.object.bytes).value();
    RC_ASSERT(described.entry == sample.object.entry);
    RC_ASSERT(described.source == SOURCE && described.topic_name == "orders");
    ByteVector records;
    for (std::size_t i = 0; i < described.entry.blocks.size(); ++i) {
        const BlockEntry& entry = described.entry.blocks[i];
        const ColdBlock block =
            ColdBlock::decode(described.entry, i, bytes_of(sample.object, i)).value();
        ByteWriter(records).bytes(block.bytes_of(0, block.record_count()));
        RC_ASSERT(block.aborted().overlapping(Sequence(0), Sequence(UINT64_MAX)) ==
                  sample.aborted.overlapping(entry.first, entry.last));
        const Record record = block.record(below(block.record_count()));
        RC_ASSERT(described.entry.epoch_at(record.last()) == record.leader_epoch);
        RC_ASSERT(described.entry.block_of(record.last()) == i);
        const ColdBlock part = block.part_from(record.last(), below(300));
        RC_ASSERT(part.record(0).sequence == record.sequence);
        RC_ASSERT(part.aborted().overlapping(record.sequence, record.last()) ==
                  sample.aborted.overlapping(record.sequence, record.last()));
    }
    RC_ASSERT(records == sample.records);
}

RC_GTEST_PROP(ObjectFormat, any_corruption_is_noticed, ()) {
    ByteVector bytes = *any_object().object.bytes;
    corrupt(bytes);
    RC_ASSERT(!describe_object(bytes).ok());
}

RC_GTEST_PROP(ObjectFormat, a_malformed_block_with_the_right_checksum_is_refused_or_usable, ()) {
    BuiltObject object = any_object().object;
    const std::size_t index = below(object.entry.blocks.size());
    ByteVector bytes = bytes_of(object, index);
    corrupt(bytes);
    BlockEntry& entry = object.entry.blocks[index];
    entry.crc = crc32c(bytes);
    const Result<ColdBlock> block = ColdBlock::decode(object.entry, index, bytes);
    if (!block.ok()) return RC_ASSERT(block.error().detail.find("a/b") != std::string::npos);
    for (Sequence each = entry.first; each <= entry.last; each = each.next())
        RC_ASSERT(block->record(block->index_of(each)).covers(each));
}

RC_GTEST_PROP(ObjectFormat, a_corrupt_entry_is_refused_or_usable, ()) {
    const BuiltObject object = any_object().object;
    ByteVector bytes = encode_entry(object.entry);
    corrupt(bytes);
    const Result<ObjectEntry> entry = decode_entry(bytes);
    if (!entry.ok()) return;
    RC_ASSERT(decode_entry(encode_entry(*entry)).value() == *entry);
    RC_ASSERT(entry->block_of(entry->last()) == entry->blocks.size() - 1);
    RC_ASSERT(entry->epoch_at(entry->first()) == entry->epochs.front().leader_epoch);
    const Result<ColdBlock> block = ColdBlock::decode(*entry, 0, bytes_of(object, 0));
    if (block.ok()) RC_ASSERT(block->covers(entry->first()));
}

// Objects outlive every release, so these bytes must stay readable.
TEST(ObjectFormat, has_the_documented_layout) {
    AbortList aborted;
    aborted.add({ProducerId(9), Sequence(3), Sequence(8)});
    const Record record{Sequence(5),      {}, {}, 1000, LeaderEpoch(2), RecordKind::CLIENT, {},
                        as_byte_span("v")};
    ObjectBuilder builder({TopicId(1), PartitionIndex(2)}, "t", {});
    builder.add({&record, 1}, aborted);
    const std::string expected =
        // The header.
        "4d514f420001000000010002000174"
        // The record.
        "00000035c469b07f0000000000000001000000000000000500000000000000000000000000000000"
        "00000000000003e8000000020000000076"
        // Its aborted transaction.
        "000000000000000900000000000000030000000000000008"
        // The entry.
        "0100016e000000000000010c00000000000000000000000000000000000000000000000000000000"
        "00000000800000000000000080000000000000000001000000000000000200000000000000050001"
        "000000000000000f00000051fcd77e620000000000000005000000000000000500000000000003e8"
        "00000000000000010000000000000039000000000000003900000000000003e800000000000003e8"
        // The footer.
        "000000a0106458074d514f42";
    EXPECT_EQ(to_hex(*std::move(builder).finish("n", nullptr).bytes), expected);
}

}  // namespace
}  // namespace mortar::object_format_test
