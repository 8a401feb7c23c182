#include "io-real/cpu_quota.h"

#include <gtest/gtest.h>
#include <unistd.h>

#include <filesystem>
#include <fstream>

namespace mortar::cpu_quota_test {
namespace {

class CpuQuota : public ::testing::Test {
  protected:
    ~CpuQuota() override { std::filesystem::remove_all(root); }
    void write(const std::string& path, const std::string& text) const {
        std::filesystem::create_directories((root / path).parent_path());
        std::ofstream(root / path) << text;
    }

    std::filesystem::path root = ::testing::TempDir() + "cpu_quota." + std::to_string(::getpid());
};

TEST_F(CpuQuota, is_the_lowest_of_the_group_and_its_ancestors) {
    EXPECT_EQ(cpu_quota(root), std::nullopt);
    write("proc/self/cgroup", "0::/pod/broker\n");
    write("sys/fs/cgroup/pod/broker/cpu.max", "max 100000\n");
    EXPECT_EQ(cpu_quota(root), std::nullopt);
    write("sys/fs/cgroup/cpu.max", "400000 100000\n");
    EXPECT_EQ(cpu_quota(root), 4.0);
    write("sys/fs/cgroup/pod/cpu.max", "50000 100000\n");
    EXPECT_EQ(cpu_quota(root), 0.5);
}

TEST_F(CpuQuota, is_read_from_version_1_too) {
    write("proc/self/cgroup", "5:cpuset:/other\n4:cpu,cpuacct:/docker/abc\n");
    write("sys/fs/cgroup/cpu/cpu.cfs_period_us", "100000\n");
    write("sys/fs/cgroup/cpu/cpu.cfs_quota_us", "-1\n");
    EXPECT_EQ(cpu_quota(root), std::nullopt);
    write("sys/fs/cgroup/cpu/cpu.cfs_quota_us", "150000\n");
    EXPECT_EQ(cpu_quota(root), 1.5);
}

}  // namespace
}  // namespace mortar::cpu_quota_test
