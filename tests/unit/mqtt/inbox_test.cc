#include "core/mqtt/inbox.h"

#include <gtest/gtest.h>

#include "core/mqtt/text.h"

namespace mortar::mqtt::inbox_test {
namespace {

class MqttInbox : public ::testing::Test {
  protected:
    MqttInbox() {
        inbox.begin_connection();
        inbox.ack(add(7, false).ack_id);
        inbox.pop_puback();
    }
    Inbox::Arrival add(std::uint16_t packet_id, bool dup, std::string_view payload = "21.5") {
        return inbox.add({as_mqtt("a"), as_mqtt(payload), packet_id, 1, dup, false});
    }

    Inbox inbox{100, 1000, true};
};

TEST_F(MqttInbox, a_resend_that_crosses_the_puback_is_not_new) {
    EXPECT_FALSE(add(7, true).is_new);
    EXPECT_EQ(inbox.due_puback(), std::nullopt);
    // So the broker has lost the PUBACK.
    EXPECT_FALSE(add(7, true).is_new);
    EXPECT_EQ(inbox.due_puback(), 7);
}

TEST_F(MqttInbox, an_equal_first_transmission_with_the_same_id_is_new) {
    EXPECT_TRUE(add(7, false).is_new);
    EXPECT_EQ(inbox.due_puback(), std::nullopt);
}

TEST_F(MqttInbox, a_dup_with_other_content_is_new) {
    EXPECT_TRUE(add(7, true, "22").is_new);
}

TEST_F(MqttInbox, an_equal_dup_on_a_later_connection_is_new) {
    inbox.begin_connection();
    EXPECT_TRUE(add(7, true).is_new);
}

TEST_F(MqttInbox, an_equal_dup_after_the_ids_have_wrapped_is_new) {
    EXPECT_TRUE(add(7 + 0x8000, false).is_new);
    EXPECT_TRUE(add(7, true).is_new);
}

}  // namespace
}  // namespace mortar::mqtt::inbox_test
