// Today's broker on the disks that storage formats 1 to 4 left in a power cut.
#include <gtest/gtest.h>

#include <cstdlib>

#include "core/log/journal_format.h"
#include "core/log/whole_file.h"
#include "core/node/disk_monitor.h"
#include "tests/unit/storage/image_cluster.h"

namespace mortar::migration_test {
namespace {

using testing::ImageCluster;
using testing::load_saved_images;
using testing::put_file;
using testing::SavedImage;

// The parameters are the storage format and the number of nodes.
class SavedImages : public ::testing::TestWithParam<std::tuple<int, std::size_t>> {
  protected:
    static std::vector<SavedImage> load(std::size_t count) {
        return load_saved_images(std::get<0>(GetParam()), std::get<1>(GetParam()), count);
    }
};

TEST_P(SavedImages, open_whole_and_again_after_a_further_power_cut) {
    std::uint64_t seed = 0;
    for (const SavedImage& image : load(testing::SAVED_IMAGE_COUNT)) {
        SCOPED_TRACE(image.name);
        ImageCluster cluster(image, ++seed);
        // Every other cluster is started node by node, so that its client may be served by two of the three.
        const Duration gap = seconds(seed % 2 == 0 ? 4 : 0);
        for (std::size_t i = 0; i < cluster.node_count(); ++i)
            cluster.start_after(gap * static_cast<std::int64_t>(i),
                                (seed + i) % cluster.node_count());
        cluster.expect_whole();
        cluster.expect_no_new_sectors();
        cluster.cut_power_under_load(seed);
        cluster.start_all();
        cluster.expect_whole();
        if (HasFailure()) return;
    }
}

// The victim crashes after that many changes to its disk. False if its migration and the raise of the cluster take fewer.
bool crash_in_first_start(const SavedImage& image, std::size_t victim, std::uint64_t change_count) {
    SCOPED_TRACE(image.name + " after change " + std::to_string(change_count));
    ImageCluster cluster(image, change_count);
    const auto crash = [&] {
        // The other nodes lose power too in every other case, and every third crash of the victim is only a kill.
        const sim::PowerImage torn = sim::PowerImage::random(change_count, true);
        cluster.crash(victim, change_count % 3 == 0 ? std::nullopt : std::optional(torn));
        for (std::size_t i = 0; i < cluster.node_count() && change_count % 2 == 0; ++i)
            cluster.crash(i, torn);
    };
    std::uint64_t count = 0;
    sim::SimNode& node = cluster.node(victim);
    node.disk().set_operation_hook([&](sim::OperationPoint point, const sim::DiskOperation& done) {
        using enum sim::DiskOp;
        const bool changes = std::ranges::contains(
            std::array{WRITE, SYNC_DATA, TRUNCATE, RENAME, REMOVE, MAKE_FOLDER, SYNC_FOLDER},
            done.op);
        if (point == sim::OperationPoint::AFTER && changes && ++count == change_count)
            node.stop_after_step(crash);
    });
    cluster.start_all();
    EXPECT_TRUE(cluster.run_until([&] { return !node.alive() || cluster.is_migrated(victim); }));
    node.disk().set_operation_hook(nullptr);
    if (node.alive()) return false;
    cluster.start_all();
    cluster.expect_whole();
    return true;
}

// With MORTAR_TEST_ALL_CRASH_POINTS, it takes every step on every image.
TEST_P(SavedImages, open_whole_after_a_crash_in_the_first_start) {
    constexpr std::uint64_t MIGRATION_CHANGE_COUNT = 16;
    const bool takes_all = std::getenv("MORTAR_TEST_ALL_CRASH_POINTS") != nullptr;
    std::size_t victim = 0;
    for (const SavedImage& image : load(takes_all ? testing::SAVED_IMAGE_COUNT : 1)) {
        victim = (victim + 1) % image.disks.size();
        const std::uint64_t dense_count = image.disks.size() == 1 ? MIGRATION_CHANGE_COUNT : 0;
        std::uint64_t count = 1;
        while (!HasFailure() && crash_in_first_start(image, victim, count))
            count += takes_all || count < dense_count ? 1 : 13;
        if (HasFailure()) return;
        EXPECT_GT(count, MIGRATION_CHANGE_COUNT);
    }
}

INSTANTIATE_TEST_SUITE_P(Formats, SavedImages,
                         ::testing::Combine(::testing::Range(1, 5),
                                            ::testing::Values(std::size_t{1}, std::size_t{3})),
                         [](const auto& each) {
                             return "format_" + std::to_string(std::get<0>(each.param)) +
                                    (std::get<1>(each.param) == 1 ? "_one" : "_three");
                         });

SavedImage first_image(int format, std::size_t node_count) {
    return std::move(load_saved_images(format, node_count, 1).front());
}

// While the node is down.
void replace_saved_file(sim::SimNode& node, const std::string& path, std::string_view text) {
    sim::DiskState disk = node.disk().image();
    put_file(disk, path, as_byte_span(text));
    node.disk().restore(std::move(disk));
}

// With a journal, the checkpoint says which of its records count.
TEST(Migration, keeps_what_is_published_to_a_log_whose_checkpoint_was_corrupt) {
    SavedImage image = first_image(1, 3);
    for (sim::DiskState& disk : image.disks)
        put_file(disk, "topics/1/0/checkpoint.mqc", ByteVector(21));
    ImageCluster cluster(image);
    cluster.start_all();
    cluster.expect_whole();
    cluster.cut_power_under_load(10);
    cluster.start_all();
    cluster.expect_whole();
}

// The node's replica/progress says that it had mutation 18.
TEST(Migration, repairs_metadata_of_the_sector_layout_that_has_lost_its_end) {
    SavedImage image = first_image(2, 3);
    sim::DiskState& disk = image.disks[2];
    for (const char* name : {"mmms-18-2.bin", "log-19.mml"})
        disk.remove(disk.find("metadata").value(), name);
    disk.truncate(disk.find("metadata/log-17.mml").value(), 2 * sim::SECTOR_BYTES);
    disk.lose_power({sim::PowerImage::Kind::ALL});
    ImageCluster cluster(image);
    cluster.start_all();
    cluster.expect_whole();
}

TEST(Migration, keeps_a_used_journal_when_an_old_identity_file_is_put_back) {
    const SavedImage image = first_image(1, 1);
    ImageCluster cluster(image);
    const ByteVector identity = cluster.node(0).disk().durable_read("identity").value();
    cluster.start_all();
    cluster.expect_whole();
    // As long as the journal has all of its files, a new manifest would do no harm.
    const std::string second = join_path(JOURNAL_DIRECTORY, journal_file_name(2));
    ASSERT_TRUE(cluster.run_until([&] { return !cluster.node(0).disk().cached_read(second); }));
    cluster.crash(0, sim::PowerImage{sim::PowerImage::Kind::ALL});
    cluster.start_all();
    cluster.expect_whole();
    cluster.cut_power_under_load(10);
    replace_saved_file(cluster.node(0), "identity", as_string_view(identity));
    cluster.start_all();
    cluster.expect_whole();
}

TEST(Migration, needs_no_free_space_where_there_are_spare_files) {
    const SavedImage image = first_image(4, 1);
    ImageCluster cluster(image);
    sim::SimDisk& disk = cluster.node(0).disk();
    const ByteVector identity = disk.durable_read("identity").value();
    cluster.reserve_bytes = RESERVE_BYTES_DEFAULT;
    cluster.start_all();
    ASSERT_TRUE(cluster.run_until([&] { return disk.cached_names("spare").size() > 160; }));
    cluster.crash(0, sim::PowerImage{sim::PowerImage::Kind::ALL});
    replace_saved_file(cluster.node(0), "identity", as_string_view(identity));
    replace_saved_file(cluster.node(0), "journal/reserve", "");
    disk.faults().capacity_bytes = disk.used_bytes();
    cluster.start_all();
    EXPECT_TRUE(cluster.run_until([&] { return cluster.is_migrated(0); }));
    EXPECT_EQ(as_string_view(disk.durable_read_part("identity", 0, 20)), "mortarmq identity 5\n");
}

TEST(Migration, changes_nothing_in_a_directory_with_a_newer_file) {
    SavedImage image = first_image(1, 1);
    put_file(image.disks[0], "topics/1/0/checkpoint.mqc", as_byte_span("MMQC\x7f..."));
    ImageCluster cluster(image);
    cluster.start_all();
    ASSERT_TRUE(cluster.run_until([&] { return cluster.exit_error(0).has_value(); }));
    EXPECT_EQ(cluster.exit_error(0)->code, ErrorCode::UNSUPPORTED_FORMAT);
    const sim::SimDisk& disk = cluster.node(0).disk();
    EXPECT_EQ(as_string_view(disk.cached_read_part("identity", 0, 20)), "mortarmq identity 1\n");
    EXPECT_TRUE(disk.cached_names("journal").empty());
}

}  // namespace
}  // namespace mortar::migration_test
