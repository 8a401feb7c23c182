#include "sim/image/journal_view.h"

#include <gtest/gtest.h>

#include "core/log/journal_format.h"

namespace mortar::sim::journal_view_test {

TEST(JournalView, a_file_may_be_freed_between_two_reads) {
    ByteVector file = encode_journal_head({.number = 1, .salt = 7, .has_blocks = true});
    const Image image{[](const std::string&) { return std::vector{journal_file_name(1)}; },
                      [&file](const std::string& path, std::uint64_t, std::uint64_t count) {
                          if (!path.ends_with(".jnl")) return ByteVector();
                          file.resize(std::min(file.size(), count));
                          return std::exchange(file, {});
                      }};
    JournalView view;
    EXPECT_NO_THROW(view.refresh(image));
    EXPECT_TRUE(file.empty());
    EXPECT_TRUE(view.logs().empty());
}

}  // namespace mortar::sim::journal_view_test
