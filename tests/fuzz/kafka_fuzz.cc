// First byte: the parser. Rest: a request, or a record of the offsets topic.
#include <algorithm>
#include <cstddef>
#include <cstdint>

#include "core/kafka/groups/modern_membership.h"
#include "core/kafka/protocol/consumer_payload.h"
#include "core/kafka/protocol/requests.h"
#include "core/kafka/store/group_table.h"
#include "tests/unit/kafka/random_message.h"

namespace {

using namespace mortar;
using namespace mortar::kafka;

// Whatever is decoded encodes to bytes that decode to the same message.
void fuzz_message(const Api& api, const MessageType& type, std::int16_t version, ByteSpan input) {
    if (const std::optional<ByteVector> once = testing::recoded(api, type, version, input))
        MORTAR_ASSERT(testing::recoded(api, type, version, *once) == once);
}

// The frame is also taken as a choice of API and version, followed by a body.
void fuzz_request(ByteSpan frame) {
    (void)decode_request(frame);
    ByteReader in(frame);
    const Api& api = all_apis()[in.u8() % all_apis().size()];
    const auto version = static_cast<std::int16_t>(
        api.version_min + in.u8() % (api.version_max - api.version_min + 1));
    const ByteSpan body = in.rest();
    fuzz_message(api, api.request, version, body);
    fuzz_message(api, api.response, version, body);
}

void fuzz_group_record(ByteSpan record) {
    GroupTable table;
    if (!table.apply(record)) return;
    const GroupTable once = table;
    MORTAR_ASSERT(table.apply(record) && table.groups() == once.groups() &&
                  table.size_bytes() == once.size_bytes());
    for (const auto& [name, group] : table.groups()) {
        if (const std::optional<Membership> membership = Membership::decode(group.membership))
            MORTAR_ASSERT(Membership::decode(membership->encode()).has_value());
        if (const auto modern = ModernMembership::decode(group.modern.value_or(MemberUpdate())))
            MORTAR_ASSERT(ModernMembership::decode(modern->changes_from({})).has_value());
        (void)parse_subscription(group.membership);
        (void)parse_assignment(group.membership);
    }
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
    if (size == 0) return 0;
    const ByteSpan input = std::as_bytes(std::span(data + 1, size - 1));
    data[0] % 2 == 0 ? fuzz_request(input) : fuzz_group_record(input);
    return 0;
}
