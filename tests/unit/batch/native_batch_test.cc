#include "core/batch/native_batch.h"

#include <gtest/gtest.h>

#include <string>

#include "core/log/record.h"

namespace mortar::native_batch_test {
namespace {

TEST(NativeBatch, stores_three_lengths_before_the_bytes_of_each_message) {
    const std::string value(200, 'v');
    NativeBatchWriter writer;
    writer.add({as_byte_span("dropped"), {}});
    writer.clear();
    writer.add({as_byte_span("k"), as_byte_span(value), as_byte_span("xy")});
    writer.add({});
    EXPECT_EQ(writer.count(), 2U);
    EXPECT_EQ(as_string_view(writer.value()),
              "\x01\xc8\x01\x02k" + value + "xy" + std::string(3, '\0'));

    NativeBatchCursor cursor(writer.value());
    const NativeMessage first = cursor.next().value();
    EXPECT_EQ(as_string_view(first.key), "k");
    EXPECT_EQ(as_string_view(first.value), value);
    EXPECT_EQ(as_string_view(first.extensions), "xy");
    EXPECT_EQ(cursor.offset(), NativeBatchWriter::encoded_bytes(first));
    EXPECT_FALSE(cursor.finished());
    EXPECT_TRUE(cursor.next().value().value.empty());
    EXPECT_FALSE(cursor.next());
    EXPECT_TRUE(cursor.finished());
}

TEST(NativeBatch, refuses_a_truncated_message_and_a_key_that_no_record_can_hold) {
    const std::string key(RECORD_KEY_BYTES_MAX + 1, 'k');
    NativeBatchWriter writer;
    writer.add({as_byte_span(key).subspan(1), as_byte_span("v"), as_byte_span("x")});
    for (std::size_t size = 1; size <= writer.value().size(); ++size) {
        NativeBatchCursor cursor(writer.value().first(size));
        EXPECT_EQ(cursor.next().has_value(), size == writer.value().size());
        EXPECT_EQ(cursor.finished(), size == writer.value().size());
    }
    writer.clear();
    writer.add({as_byte_span(key), {}});
    NativeBatchCursor cursor(writer.value());
    EXPECT_FALSE(cursor.next());
    EXPECT_FALSE(cursor.finished());
}

}  // namespace
}  // namespace mortar::native_batch_test
