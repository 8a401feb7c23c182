#include <fcntl.h>
#include <gtest/gtest.h>
#include <sys/resource.h>

#include <csignal>
#include <string>
#include <vector>

#include "core/env/padded_write.h"
#include "io-real/descriptor.h"
#include "io-real/direct_policy.h"
#include "io-real/direct_writer.h"
#include "tests/unit/io-real/real_world.h"

namespace mortar::direct_write_test {
namespace {
using testing::RealWorld;

constexpr std::size_t BLOCK = DirectWriter::ALIGNMENT_BYTES;
constexpr std::size_t BUSY = DirectPolicy::BUSY_WRITE_BYTES;

ByteVector pattern(std::size_t size_bytes, std::size_t step) {
    ByteVector bytes(size_bytes);
    for (std::size_t i = 0; i < size_bytes; ++i)
        bytes[i] = static_cast<std::byte>(1 + i * step % 251);
    return bytes;
}

Result<void> write_in_parts(Fiber& fiber, File& file, std::uint64_t file_offset, ByteSpan bytes) {
    const ByteSpan parts[] = {bytes.first(7), {}, bytes.subspan(7)};
    return file.write_and_sync(fiber, file_offset, parts);
}

ByteVector read_file(Fiber& fiber, File& file) {
    ByteVector bytes(file.size(fiber).value());
    EXPECT_EQ(file.read_at(fiber, 0, bytes).value(), bytes.size());
    return bytes;
}

std::unique_ptr<File> open_for_blocks(RealWorld& world, Fiber& fiber) {
    std::unique_ptr<File> file = world.env().disk.open(fiber, "a", OpenMode::CREATE).value();
    file->allow_direct_writes();
    return file;
}

bool has_direct_io(const RealWorld& world) {
    const std::string path = world.folder.path + "/probe";
    return Descriptor(::open(path.c_str(), O_RDWR | O_CREAT | O_DIRECT, 0600)).get() >= 0;
}

TEST(DirectPolicy, bypasses_the_cache_for_a_busy_file_that_nobody_reads) {
    const ByteVector bytes(DirectPolicy::CACHED_BYTES_AFTER_READ);
    DirectPolicy policy;
    const auto is_direct = [&](std::size_t count) {
        const ByteSpan part = ByteSpan(bytes).first(count);
        return policy.on_write(std::span(&part, 1));
    };
    EXPECT_FALSE(is_direct(BUSY));
    policy = {};
    policy.allow();
    EXPECT_FALSE(is_direct(BUSY - 1));
    EXPECT_TRUE(is_direct(BUSY));
    EXPECT_TRUE(is_direct(1));
    policy.on_read();
    EXPECT_FALSE(is_direct(bytes.size() - 1));
    EXPECT_FALSE(is_direct(1));
    EXPECT_TRUE(is_direct(1));
}

// Each write replaces the last block of the one before, as a batch replaces an end mark, and a reader has cached that block.
TEST(DirectWrite, pads_with_zeros_and_leaves_no_stale_block_in_the_cache) {
    RealWorld world;
    const bool pads = has_direct_io(world);
    world.run_fiber([&](Fiber& fiber) {
        const std::unique_ptr<File> file = open_for_blocks(world, fiber);
        const auto reader = world.env().disk.open(fiber, "a", OpenMode::READ).value();
        ByteVector expected;
        std::size_t at = 0;
        for (const std::size_t size : {BUSY + 16, 2 * DirectWriter::BUFFER_BYTES + BLOCK + 1,
                                       BLOCK + 16, DirectWriter::BUFFER_BYTES}) {
            const ByteVector bytes = pattern(size, at + 1);
            ASSERT_TRUE(write_in_parts(fiber, *file, at, bytes).ok());
            expected.resize(at);
            expected.insert(expected.end(), bytes.begin(), bytes.end());
            if (pads && size % BLOCK != 0)
                expected.resize((expected.size() / BLOCK + 1) * BLOCK + PADDED_FILE_EXTRA_BYTES);
            EXPECT_TRUE(read_file(fiber, *reader) == expected) << size;
            at += size / BLOCK * BLOCK;
        }
        // The descriptor takes unaligned calls again.
        EXPECT_TRUE(read_file(fiber, *file) == expected);
    });
}

TEST(DirectWrite, reads_during_direct_writes_see_synced_blocks) {
    RealWorld world;
    world.run_fiber([&](Fiber& fiber) {
        const ByteVector bytes = pattern(DirectWriter::BUFFER_BYTES, 3);
        for (int round = 0; round < 8; ++round) {
            const std::unique_ptr<File> file = open_for_blocks(world, fiber);
            ASSERT_TRUE(write_in_parts(fiber, *file, 0, bytes).ok());
            bool is_written = false;
            world.loop().spawn("writer", [&](Fiber& own) {
                EXPECT_TRUE(write_in_parts(own, *file, bytes.size(), bytes).ok());
                is_written = true;
            });
            while (!is_written) {
                world.loop().yield(fiber);
                ByteVector part(100);
                EXPECT_EQ(file->read_at(fiber, 1001, part).value(), part.size());
                EXPECT_TRUE(std::ranges::equal(part, ByteSpan(bytes).subspan(1001, part.size())));
            }
        }
    });
}

TEST(DirectWrite, can_be_disabled) {
    RealWorld world;
    world.real->disk().disable_direct_writes();
    world.run_fiber([&](Fiber& fiber) {
        const std::unique_ptr<File> file = open_for_blocks(world, fiber);
        const ByteVector bytes = pattern(BUSY + 16, 1);
        ASSERT_TRUE(write_in_parts(fiber, *file, 0, bytes).ok());
        EXPECT_TRUE(read_file(fiber, *file) == bytes);
    });
}

TEST(DirectWrite, reports_a_write_that_fits_only_in_part) {
    RealWorld world;
    rlimit before{};
    ASSERT_EQ(::getrlimit(RLIMIT_FSIZE, &before), 0);
    const auto handler = std::signal(SIGXFSZ, SIG_IGN);
    world.run_fiber([&](Fiber& fiber) {
        for (const rlim_t limit : {rlim_t{BUSY / 2}, rlim_t{BUSY / 2 + 1}}) {
            const std::unique_ptr<File> file = open_for_blocks(world, fiber);
            const rlimit lower{limit, before.rlim_max};
            ASSERT_EQ(::setrlimit(RLIMIT_FSIZE, &lower), 0);
            const Result<void> written = write_in_parts(fiber, *file, 0, pattern(BUSY, 1));
            ASSERT_EQ(::setrlimit(RLIMIT_FSIZE, &before), 0);
            ASSERT_FALSE(written.ok());
            EXPECT_NE(written.error().detail.find("File too large"), std::string::npos)
                << written.error().detail;
        }
    });
    std::signal(SIGXFSZ, handler);
}

TEST(DeviceCheck, confirms_what_another_descriptor_wrote_without_a_sync) {
    RealWorld world;
    const bool can_tell = has_direct_io(world);
    world.run_fiber([&](Fiber& fiber) {
        const ByteVector bytes = pattern(200 * BLOCK + 17, 3);
        const ByteSpan part = bytes;
        ASSERT_TRUE(open_for_blocks(world, fiber)->write_at(fiber, 0, std::span(&part, 1)).ok());
        const std::unique_ptr<File> file =
            world.env().disk.open(fiber, "a", OpenMode::READ).value();
        EXPECT_TRUE(file->verify_durable(fiber, BLOCK + 5).value() || !can_tell);
        EXPECT_EQ(read_file(fiber, *file), bytes);
    });
}

TEST(DirectWrite, falls_back_where_the_file_system_refuses) {
    const Descriptor device(::open("/dev/null", O_WRONLY | O_CLOEXEC));
    const ByteVector bytes = pattern(BLOCK, 1);
    const ByteSpan part = bytes;
    EXPECT_EQ(DirectWriter().write(device.get(), 0, std::span(&part, 1)),
              DirectWriter::USE_PAGE_CACHE);
}

}  // namespace
}  // namespace mortar::direct_write_test
