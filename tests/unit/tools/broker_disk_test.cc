#include "tools/programs/realsim/broker_disk.h"

#include <fcntl.h>
#include <gtest/gtest.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <csignal>
#include <cstring>
#include <filesystem>
#include <fstream>

namespace mortar::realsim::broker_disk_test {
namespace {

// What the library in a broker does is done here by hand.
class WatchedDisk : public testing::Test {
  protected:
    void SetUp() override {
        std::string folder = testing::TempDir() + "/broker_disk.XXXXXX";
        ASSERT_NE(::mkdtemp(folder.data()), nullptr);
        folder_ = folder;
        std::filesystem::create_directories(folder_ + "/data/log");
        disk_ = BrokerDisk::create(folder_ + "/data", folder_ + "/shared").value();
        const int fd = ::open((folder_ + "/shared").c_str(), O_RDWR | O_CLOEXEC);
        void* mapped =
            ::mmap(nullptr, sizeof(SharedDisk), PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
        ::close(fd);
        ASSERT_NE(mapped, MAP_FAILED);
        shared_ = static_cast<SharedDisk*>(mapped);
        shared_->is_loaded = 1;
    }
    void TearDown() override {
        if (shared_ != nullptr) ::munmap(shared_, sizeof(SharedDisk));
        std::filesystem::remove_all(folder_);
    }

    // A process that uses the shared memory until it is killed.
    template <class Use>
    pid_t spawn(Use use) {
        const pid_t child = ::fork();
        if (child != 0) return child;
        while (true)
            use();
    }

    std::string folder_;
    std::unique_ptr<BrokerDisk> disk_;
    SharedDisk* shared_ = nullptr;
};

TEST_F(WatchedDisk, a_name_is_durable_once_its_folder_is_synced) {
    const std::string path = folder_ + "/data/log/1.seg";
    std::ofstream(path) << "record";
    std::strcpy(shared_->names[0].path, path.c_str());
    shared_->name_count = 1;
    EXPECT_TRUE(disk_->durable_image().names("log").empty());
    EXPECT_TRUE(disk_->durable_image().read("log/1.seg", 0, 6).empty());
    EXPECT_EQ(disk_->cached_image().names("log").size(), 1u);
    shared_->name_count = 0;
    EXPECT_EQ(disk_->durable_image().names("log").size(), 1u);
    EXPECT_EQ(disk_->durable_image().read("log/1.seg", 0, 6).size(), 6u);
}

TEST_F(WatchedDisk, says_so_when_a_write_was_forgotten) {
    EXPECT_TRUE(disk_->check_watch().ok());
    shared_->has_overflown = 1;
    EXPECT_EQ(disk_->check_watch().error().code, ErrorCode::LIMIT_REACHED);
}

TEST_F(WatchedDisk, can_be_read_while_its_broker_is_paused) {
    const pid_t broker = spawn([this] {
        shared_->take_lock();
        shared_->free_lock();
    });
    for (int i = 0; i < 300; ++i) {
        disk_->pause(broker);
        ASSERT_TRUE(disk_->durable_image().names("log").empty());
        ::kill(broker, SIGCONT);
    }
    ::kill(broker, SIGKILL);
    ::waitpid(broker, nullptr, 0);
}

TEST_F(WatchedDisk, can_be_read_after_its_broker_died_within_a_change) {
    const pid_t broker = spawn([this] {
        shared_->take_lock();
        ::_exit(0);
    });
    ASSERT_EQ(::waitpid(broker, nullptr, 0), broker);
    EXPECT_TRUE(disk_->durable_image().names("log").empty());
}

}  // namespace
}  // namespace mortar::realsim::broker_disk_test
