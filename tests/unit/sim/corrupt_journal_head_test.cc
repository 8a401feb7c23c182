// A broker goes on writing to a journal file whose head is corrupt, and the observer must know what is in it.
#include <gtest/gtest.h>

#include <algorithm>

#include "core/log/journal_format.h"
#include "sim/image/journal_view.h"

namespace mortar::sim::corrupt_journal_head_test {
namespace {

constexpr PartitionKey LOG{TopicId(1), PartitionIndex(0)};
constexpr JournalHead HEAD{.number = 1, .salt = 7, .has_blocks = true, .is_reused = true};

class CorruptJournalHead : public ::testing::Test {
  protected:
    void zero_head() {
        std::fill_n(file.begin(), HEAD.first_round_offset(), std::byte{0});
        view.on_corrupted();
    }
    void sync_first_round() {
        ByteVector round(ROUND_HEAD_BYTES + section_head_bytes(LOG));
        JournalSection section;
        section.log = LOG;
        encode_section_head(&round[ROUND_HEAD_BYTES], section, 0);
        seal_round(round, HEAD.salt, HEAD.first_round_offset());
        file.resize(HEAD.first_round_offset());
        ByteWriter(file).bytes(round);
    }

    ByteVector file = encode_journal_head(HEAD);
    Image image{[](const std::string&) { return std::vector{journal_file_name(HEAD.number)}; },
                [this](const std::string& path, std::uint64_t offset, std::uint64_t count) {
                    if (!path.ends_with(".jnl") || offset >= file.size()) return ByteVector();
                    const ByteSpan part =
                        ByteSpan(file).subspan(offset, std::min(count, file.size() - offset));
                    return ByteVector(part.begin(), part.end());
                }};
    JournalView view;
};

// A file that is prepared for reuse gets its head before its name, so the observer never sees this salt.
TEST_F(CorruptJournalHead, that_was_never_seen_hides_no_synced_round) {
    zero_head();
    view.refresh(image);
    ASSERT_TRUE(view.logs().empty());
    sync_first_round();
    view.refresh(image);
    EXPECT_EQ(view.logs(), std::vector{LOG});
}

TEST_F(CorruptJournalHead, affects_a_log_that_is_synced_to_its_file_afterwards) {
    view.refresh(image);
    zero_head();
    ASSERT_TRUE(view.logs_after_corrupt_heads(image).empty());
    sync_first_round();
    EXPECT_EQ(view.logs_after_corrupt_heads(image), std::set{LOG});

    std::ranges::copy(encode_journal_head(HEAD), file.begin());
    EXPECT_TRUE(view.logs_after_corrupt_heads(image).empty());
    EXPECT_EQ(view.logs(), std::vector{LOG});
}

}  // namespace
}  // namespace mortar::sim::corrupt_journal_head_test
