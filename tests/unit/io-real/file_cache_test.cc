#include "io-real/file_cache.h"

#include <fcntl.h>
#include <gtest/gtest.h>
#include <sys/resource.h>

#include <filesystem>
#include <fstream>
#include <set>
#include <string>
#include <vector>

#include "core/fiber/group.h"
#include "tests/unit/io-real/real_world.h"

namespace mortar::file_cache_test {
namespace {
namespace fs = std::filesystem;
using Paths = std::multiset<std::string>;

// What this process has open below root, by the kernel's account.
Paths open_below(const std::string& root) {
    const std::string prefix = fs::canonical(root).string() + "/";
    Paths paths;
    for (const fs::directory_entry& entry : fs::directory_iterator("/proc/self/fd")) {
        std::error_code closed;
        const std::string target = fs::read_symlink(entry, closed);
        if (target.starts_with(prefix)) paths.insert(target.substr(prefix.size()));
    }
    return paths;
}

// A real disk with few descriptors, as one fiber uses it.
struct SmallDisk {
    testing::RealWorld& world;
    Fiber& fiber;
    std::size_t limit;
    Disk& disk = world.env().disk;

    Result<void> write(File& file, const std::string& text) const {
        const ByteSpan part = as_byte_span(text);
        return file.write_at(fiber, 0, std::span(&part, 1));
    }
    // The content, or the name of the error.
    std::string read(File& file) const {
        ByteVector buffer(100);
        const Result<std::size_t> count = file.read_at(fiber, 0, buffer);
        if (!count.ok()) return std::string(error_info(count.error().code).name);
        return std::string(as_string_view(ByteSpan(buffer).first(*count)));
    }
    std::unique_ptr<File> create_dirty(const std::string& path) const {
        std::unique_ptr<File> file = disk.open(fiber, path, OpenMode::CREATE).value();
        EXPECT_TRUE(write(*file, path).ok());
        return file;
    }
    // A synced file that holds its own path.
    std::unique_ptr<File> create(const std::string& path) const {
        std::unique_ptr<File> file = create_dirty(path);
        EXPECT_TRUE(file->sync_data(fiber).ok());
        return file;
    }
    // Dirty files are the last to go, so these displace every file that can be evicted.
    void evict_all() const {
        std::vector<std::unique_ptr<File>> crowd;
        for (std::size_t i = 0; i < limit; ++i)
            crowd.push_back(create_dirty("crowd" + std::to_string(i)));
    }
    fs::path at(const std::string& path) const { return fs::path(world.folder.path) / path; }
    Paths open_paths() const { return open_below(world.folder.path); }
};

template <class Body>
void with_limit(std::size_t limit, Body body) {
    testing::RealWorld world;
    world.real->disk().limit_open_files(limit);
    world.run_fiber([&](Fiber& fiber) { body(SmallDisk{world, fiber, limit}); });
    world.real->shutdown();
    EXPECT_EQ(open_below(world.folder.path), Paths{});
}

TEST(FileCache, evicts_the_least_recently_used_file) {
    with_limit(2, [](const SmallDisk& small) {
        const auto a = small.create("a");
        const auto b = small.create("b");
        EXPECT_EQ(small.read(*a), "a");
        const auto c = small.create("c");
        EXPECT_EQ(small.open_paths(), (Paths{"a", "c"}));
        EXPECT_EQ(small.read(*b), "b");
        EXPECT_EQ(small.open_paths(), (Paths{"b", "c"}));
    });
}

TEST(FileCache, reopens_for_every_operation_in_the_original_mode) {
    with_limit(2, [](const SmallDisk& small) {
        const auto file = small.create("a");
        const auto reader = small.disk.open(small.fiber, "a", OpenMode::READ).value();
        small.evict_all();
        EXPECT_TRUE(small.write(*file, "longer").ok());
        small.evict_all();
        EXPECT_TRUE(file->truncate(small.fiber, 4).ok());
        small.evict_all();
        EXPECT_TRUE(file->sync_data(small.fiber).ok());
        small.evict_all();
        const ByteSpan part = as_byte_span(std::string_view("!"));
        EXPECT_TRUE(file->write_and_sync(small.fiber, 4, std::span(&part, 1)).ok());
        small.evict_all();
        EXPECT_EQ(file->size(small.fiber).value(), 5u);
        EXPECT_TRUE(small.write(*reader, "x").is(ErrorCode::IO_ERROR));
        EXPECT_EQ(small.read(*reader), "long!");
    });
}

TEST(FileCache, follows_the_rename_of_an_evicted_file_and_of_its_parents) {
    with_limit(2, [](const SmallDisk& small) {
        ASSERT_TRUE(small.disk.make_folders(small.fiber, "t/1").ok());
        ASSERT_TRUE(small.disk.make_folders(small.fiber, "t/10").ok());
        const auto file = small.create("t/1/a");
        const auto neighbour = small.create("t/10/a");
        const std::pair<const char*, const char*> renames[] = {
            {"t/1/a", "t/1/b"}, {"t/1/b", "t/1/b"}, {"t/1", "t/1.tmp"}, {"t", "u"}};
        for (const auto& [from, to] : renames) {
            small.evict_all();
            ASSERT_TRUE(small.disk.rename(small.fiber, from, to).ok());
            EXPECT_EQ(small.read(*file), "t/1/a") << to;
            EXPECT_EQ(small.read(*neighbour), "t/10/a") << to;
        }
        EXPECT_EQ(small.open_paths(), (Paths{"u/1.tmp/b", "u/10/a"}));
    });
}

TEST(FileCache, keeps_an_evicted_file_that_is_replaced) {
    with_limit(2, [](const SmallDisk& small) {
        const auto old_file = small.create("a");
        const auto new_file = small.create("a.tmp");
        small.evict_all();
        ASSERT_TRUE(small.disk.rename(small.fiber, "a.tmp", "a").ok());
        small.evict_all();
        EXPECT_EQ(small.read(*old_file), "a");
        EXPECT_TRUE(small.write(*old_file, "old").ok());
        EXPECT_EQ(small.read(*new_file), "a.tmp");
    });
}

TEST(FileCache, keeps_every_handle_of_an_evicted_file_that_is_removed) {
    with_limit(3, [](const SmallDisk& small) {
        const auto file = small.create("a");
        const auto reader = small.disk.open(small.fiber, "a", OpenMode::READ).value();
        small.evict_all();
        ASSERT_TRUE(small.disk.remove(small.fiber, "a").ok());
        const auto successor = small.create("a");
        small.evict_all();
        EXPECT_TRUE(small.write(*file, "removed").ok());
        EXPECT_EQ(small.read(*reader), "removed");
        EXPECT_EQ(small.read(*successor), "a");
    });
}

TEST(FileCache, is_unchanged_by_a_failed_rename) {
    with_limit(2, [](const SmallDisk& small) {
        const auto file = small.create("a");
        EXPECT_TRUE(small.disk.rename(small.fiber, "absent", "a").is(ErrorCode::NOT_FOUND));
        EXPECT_TRUE(small.disk.rename(small.fiber, "a", "absent/a").is(ErrorCode::NOT_FOUND));
        small.evict_all();
        EXPECT_FALSE(small.open_paths().contains("a"));
        EXPECT_EQ(small.read(*file), "a");
    });
}

TEST(FileCache, refuses_a_removal_that_would_leave_no_descriptor_for_other_files) {
    with_limit(2, [](const SmallDisk& small) {
        auto a = small.create("a");
        const auto b = small.create("b");
        ASSERT_TRUE(small.disk.remove(small.fiber, "a").ok());
        EXPECT_TRUE(small.disk.remove(small.fiber, "b").is(ErrorCode::LIMIT_REACHED));
        EXPECT_TRUE(fs::exists(small.at("b")));
        a.reset();
        EXPECT_TRUE(small.disk.remove(small.fiber, "b").ok());
        EXPECT_EQ(small.read(*b), "b");
    });
}

TEST(FileCache, does_not_recreate_a_file_that_another_program_removed) {
    with_limit(2, [](const SmallDisk& small) {
        const auto file = small.create("a");
        small.evict_all();
        fs::remove(small.at("a"));
        EXPECT_EQ(small.read(*file), "NOT_FOUND");
        const Result<void> written = small.write(*file, "x");
        ASSERT_TRUE(written.is(ErrorCode::NOT_FOUND));
        EXPECT_NE(written.error().detail.find(small.at("a")), std::string::npos);
        EXPECT_FALSE(fs::exists(small.at("a")));
        fs::create_directory(small.at("a"));
        EXPECT_TRUE(file->sync_data(small.fiber).is(ErrorCode::NOT_FOUND));
    });
}

// On ext4 the new file usually gets the inode number of the old one.
TEST(FileCache, does_not_use_a_file_that_another_program_put_in_its_place) {
    with_limit(2, [](const SmallDisk& small) {
        const auto file = small.create("a");
        small.evict_all();
        fs::remove(small.at("a"));
        std::ofstream(small.at("a")) << "other";
        EXPECT_TRUE(small.write(*file, "x").is(ErrorCode::NOT_FOUND));
        EXPECT_EQ(small.read(*small.disk.open(small.fiber, "a", OpenMode::READ).value()), "other");
        EXPECT_TRUE(small.disk.remove(small.fiber, "a").ok());
        EXPECT_EQ(small.read(*file), "NOT_FOUND");
    });
}

TEST(FileCache, keeps_a_dirty_file_open_until_it_is_synced) {
    with_limit(2, [](const SmallDisk& small) {
        const auto dirty = small.create_dirty("dirty");
        const auto a = small.create("a");
        const auto b = small.create("b");
        EXPECT_EQ(small.open_paths(), (Paths{"b", "dirty"}));
        ASSERT_TRUE(dirty->sync_data(small.fiber).ok());
        EXPECT_EQ(small.read(*a), "a");
        EXPECT_EQ(small.read(*b), "b");
        EXPECT_EQ(small.open_paths(), (Paths{"a", "b"}));
    });
}

// /dev/null takes writes and fails every sync with EINVAL.
TEST(FileCache, syncs_a_dirty_file_that_must_go_and_reports_the_failure_later) {
    const testing::TempFolder folder;
    const std::string path = folder.path + "/a";
    FileCache cache;
    cache.set_limit(2);
    const FileCache::Handle file = cache.open(path, O_RDWR | O_CREAT).value();
    const auto crowd_out = [&] {
        std::vector<FileCache::Handle> others;
        std::vector<FileCache::Use> uses;
        for (const char* name : {"/b", "/c"}) {
            others.push_back(cache.open(folder.path + name, O_RDWR | O_CREAT).value());
            uses.push_back(cache.use(others.back()).value());
        }
        EXPECT_FALSE(cache.use_if_open(file).has_value());
        uses.clear();
        for (const FileCache::Handle& other : others)
            cache.drop(other);
    };
    crowd_out();
    {
        // Only this descriptor fails: the reopened one is sound again, as after a write-back error.
        FileCache::Use use = cache.use(file).value();
        const Descriptor failing(::open("/dev/null", O_RDWR | O_CLOEXEC));
        ASSERT_EQ(::dup2(failing.get(), use.fd()), use.fd());
        use.note_write();
    }
    crowd_out();
    EXPECT_EQ(cache.use(file).value().write_back(), 0);  // it leaves the failure to the sync
    EXPECT_EQ(cache.use(file).value().sync(), EINVAL);
    EXPECT_EQ(cache.use(file).value().sync(), 0);
    cache.drop(file);
}

// A descriptor with O_PATH fails every sync, and a new open of its file does not.
TEST(FileCache, writes_back_through_a_descriptor_of_its_own) {
    const testing::TempFolder folder;
    FileCache cache;
    const std::string path = folder.path + "/a";
    const FileCache::Handle file = cache.open(path, O_RDWR | O_CREAT).value();
    {
        FileCache::Use use = cache.use(file).value();
        const Descriptor only_path(::open(path.c_str(), O_PATH | O_CLOEXEC));
        ASSERT_EQ(::dup2(only_path.get(), use.fd()), use.fd());
        EXPECT_EQ(use.sync(), EBADF);
        EXPECT_EQ(use.write_back(), 0);
        const Descriptor failing(::open("/dev/null", O_RDWR | O_CLOEXEC));
        ASSERT_EQ(::dup2(failing.get(), use.fd()), use.fd());
        EXPECT_EQ(use.write_back(), EINVAL);
    }
    cache.drop(file);
}

TEST(FileCache, does_not_evict_a_file_in_use) {
    const testing::TempFolder folder;
    FileCache cache;
    cache.set_limit(2);
    std::vector<FileCache::Handle> files = {
        cache.open(folder.path + "/a", O_RDWR | O_CREAT).value()};
    {
        const FileCache::Use use = cache.use(files.front()).value();
        for (const char* name : {"/b", "/c", "/d"})
            files.push_back(cache.open(folder.path + name, O_RDWR | O_CREAT).value());
        EXPECT_EQ(open_below(folder.path), (Paths{"a", "d"}));
    }
    for (const FileCache::Handle& file : files)
        cache.drop(file);
}

// The sanitizer's type check opens a pipe, in any thread, and reports a valid object as invalid if it cannot.
#ifdef __SANITIZE_ADDRESS__
constexpr std::size_t SANITIZER_DESCRIPTORS = 2 * (RealDisk::THREADS + 1);
#else
constexpr std::size_t SANITIZER_DESCRIPTORS = 0;
#endif

// Lets the process open only so many more descriptors.
class DescriptorLimit {
  public:
    explicit DescriptorLimit(std::size_t more) {
        EXPECT_EQ(::getrlimit(RLIMIT_NOFILE, &before_), 0);
        rlimit lowered = before_;
        for (lowered.rlim_cur = 0; more > 0; ++lowered.rlim_cur) {
            if (::fcntl(static_cast<int>(lowered.rlim_cur), F_GETFD) < 0) --more;
        }
        EXPECT_EQ(::setrlimit(RLIMIT_NOFILE, &lowered), 0);
    }
    ~DescriptorLimit() { ::setrlimit(RLIMIT_NOFILE, &before_); }
    DescriptorLimit(const DescriptorLimit&) = delete;
    DescriptorLimit& operator=(const DescriptorLimit&) = delete;

  private:
    rlimit before_{};
};

TEST(FileCache, serves_hundreds_of_fibers_with_dirty_files_within_its_limit) {
    constexpr int FIBERS = 300;
    int done = 0;
    with_limit(4, [&](const SmallDisk& small) {
        const DescriptorLimit enforced(small.limit + RealDisk::OTHER_DESCRIPTORS_MAX +
                                       SANITIZER_DESCRIPTORS);
        Group fibers(small.world.loop());
        for (int i = 0; i < FIBERS; ++i) {
            fibers.spawn("works", [&, name = std::to_string(i)](Fiber& own) {
                const SmallDisk mine{small.world, own, small.limit};
                const auto first = mine.create_dirty(name + ".tmp");
                ASSERT_TRUE(mine.disk.rename(own, name + ".tmp", name).ok());
                EXPECT_EQ(mine.read(*mine.disk.open(own, name, OpenMode::READ).value()),
                          name + ".tmp");
                ASSERT_TRUE(mine.disk.sync_folder(own, "").ok());
                ASSERT_TRUE(first->sync_data(own).ok());
                EXPECT_EQ(mine.read(*first), name + ".tmp");
                ++done;
            });
        }
        EXPECT_TRUE(fibers.join(small.fiber).ok());
    });
    EXPECT_EQ(done, FIBERS);
}

TEST(FileCache, reopens_files_while_their_directory_is_renamed_and_others_are_removed) {
    with_limit(4, [](const SmallDisk& small) {
        ASSERT_TRUE(small.disk.make_folders(small.fiber, "0").ok());
        constexpr int ROUNDS = 200;
        std::vector<std::unique_ptr<File>> files;
        for (int i = 0; i < 12; ++i)
            files.push_back(small.create("0/" + std::to_string(i)));
        Group fibers(small.world.loop());
        for (std::size_t i = 0; i < files.size(); ++i) {
            fibers.spawn("reads", [&, i](Fiber& own) {
                const SmallDisk mine{small.world, own, small.limit};
                for (int round = 0; round < ROUNDS; ++round)
                    ASSERT_EQ(mine.read(*files[i]), "0/" + std::to_string(i));
            });
        }
        fibers.spawn("removes", [&](Fiber& own) {
            for (int round = 0; round < ROUNDS; ++round) {
                std::shared_ptr<File> file = small.disk.open(own, "x", OpenMode::CREATE).value();
                // It is closed while its removal is under way.
                fibers.spawn("closes", [held = std::move(file)](Fiber&) mutable { held.reset(); });
                ASSERT_TRUE(small.disk.remove(own, "x").ok());
            }
        });
        for (int round = 0; round < ROUNDS; ++round) {
            EXPECT_TRUE(
                small.disk.rename(small.fiber, std::to_string(round), std::to_string(round + 1))
                    .ok());
        }
        EXPECT_TRUE(fibers.join(small.fiber).ok());
    });
}

}  // namespace
}  // namespace mortar::file_cache_test
