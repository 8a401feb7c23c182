// A broker must report the corruption that it has read, and no other.
#include "core/log/segment.h"
#include "core/log/whole_file.h"
#include "sim/checkers/disk_checkers.h"
#include "sim/observe/peer_tap.h"
#include "tests/unit/sim/cluster_fixture.h"

namespace mortar::sim::corruption_checker_test {
namespace {

class CorruptionChecker : public ClusterFixture {
  protected:
    static constexpr std::size_t FILE_BYTES = 8192;

    void write(const std::string& path, const std::string& text = std::string(FILE_BYTES, 'x')) {
        const auto job = [&](Fiber& fiber) -> Result<void> {
            const std::size_t slash = path.rfind('/');
            const std::string directory = slash == std::string::npos ? "" : path.substr(0, slash);
            if (!directory.empty()) MORTAR_TRY(make_folders_durably(fiber, disk, directory));
            MORTAR_TRY(write_new_file(fiber, disk, path, as_byte_span(text)));
            return disk.sync_folder(fiber, directory);
        };
        ASSERT_TRUE(cluster.call(broker.node(), "a write", job).ok());
    }
    void corrupt(const std::string& path) {
        ASSERT_TRUE(disk.flip_bit(path, FILE_BYTES / 2, 0));
        disk.note_corrupt(path, FILE_BYTES / 2);
        checker->on_rot(broker.index());
    }
    void show(DiskOp op, const std::string& path) {
        checker->on_disk(broker, {0, op, path, {}, {}, 0, FILE_BYTES});
    }
    void show_start_and_vote() {
        show(DiskOp::LOCK, "lock");
        PeerTap tap([this](const PeerFrameSent& frame) { checker->on_peer_frame(frame); });
        peer::PromiseGiven vote;
        vote.leader_epoch = LeaderEpoch(1);
        tap.on_bytes({1, broker.index(), 1, {}}, peer::encode(vote));
    }

    BrokerNode& broker = *state.brokers[0];
    SimDisk& disk = broker.node().disk();
    std::unique_ptr<DiskChecker> checker = make_corruption_checker(state.violations);
};

TEST_F(CorruptionChecker, remembers_a_flip_in_a_file_whose_name_was_not_durable) {
    write("file");
    write("file.tmp");
    const auto rename = [&](Fiber& fiber) { return disk.rename(fiber, "file.tmp", "file"); };
    ASSERT_TRUE(cluster.call(broker.node(), "a rename", rename).ok());
    corrupt("file");
    write("other");
    EXPECT_TRUE(disk.corrupt_offsets("file").empty());
    EXPECT_TRUE(disk.may_be_corrupt("file", FILE_BYTES / 2));
    EXPECT_FALSE(disk.may_be_corrupt("file", 0));
}

TEST_F(CorruptionChecker, wants_a_corrupt_journal_reported_only_after_the_conversion) {
    write("identity", "mortarmq identity 1\n");
    write("journal/manifest");
    corrupt("journal/manifest");
    show_start_and_vote();
    ASSERT_EQ(broken(), "");
    write("identity", "mortarmq identity 2\n");
    show_start_and_vote();
    EXPECT_EQ(broken(), "a broker reports the corruption that its recovery meets");
}

TEST_F(CorruptionChecker, wants_a_copied_segment_reported_only_if_it_was_corrupt_when_read) {
    ASSERT_TRUE(start_brokers().ok());
    const std::string segment = partition_folder(1, 0) + "/" + segment_file_name(Sequence(1));
    const std::string copy = segment + ".tmp";
    write(segment);
    write(copy);
    checker->on_rot(broker.index());  // reads are tracked only after some corruption
    show(DiskOp::READ, segment);
    corrupt(segment);
    show(DiskOp::SYNC_DATA, copy);
    ASSERT_EQ(broken(), "");
    show(DiskOp::READ, segment);
    show(DiskOp::SYNC_DATA, copy);
    EXPECT_EQ(broken(), "a broker reports a corrupt segment before it repairs it");
}

}  // namespace
}  // namespace mortar::sim::corruption_checker_test
