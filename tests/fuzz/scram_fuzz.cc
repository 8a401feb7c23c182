// First byte: the mechanism, and which messages begin validly. Rest: a client's two SCRAM messages, with a line feed between them.
#include <algorithm>
#include <cstddef>
#include <cstdint>

#include "core/kafka/protocol/scram.h"

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
    using namespace mortar;
    if (size == 0) return 0;
    const HashFunction function =
        (data[0] & 1) != 0 ? HashFunction::SHA_256 : HashFunction::SHA_512;
    const std::string input(data + 1, data + size);
    std::string first = input.substr(0, input.find('\n'));
    std::string last = input.substr(std::min(input.size(), first.size() + 1));
    if ((data[0] & 2) != 0) first.insert(0, "n,,n=user,r=");

    UserTable users;
    const ByteVector salted_password = hash_with(function, as_byte_span("password"));
    users.apply(MutationId(1),
                {"user", function,
                 kafka::make_credential(function, salted_password, as_byte_span("salt"),
                                        SCRAM_ITERATIONS_MIN)});
    kafka::ScramExchange exchange(function);
    const Result<std::string> challenge = exchange.challenge(first, users, "server");
    if (!challenge.ok()) return 0;
    // Nothing that the client sent can add an attribute.
    MORTAR_ASSERT(std::ranges::count(*challenge, ',') == 2);
    if ((data[0] & 4) != 0) last.insert(0, "c=biws," + challenge->substr(0, challenge->find(',')));
    if ((data[0] & 8) != 0) last += ",p=" + to_base64(hash_with(function, as_byte_span(input)));
    // Without the password, no login succeeds.
    MORTAR_ASSERT(exchange.verify(last, users).is(ErrorCode::AUTH_FAILED));
    return 0;
}
