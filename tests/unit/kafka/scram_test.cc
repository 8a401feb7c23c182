#include "core/kafka/protocol/scram.h"

#include <gtest/gtest.h>

namespace mortar::kafka::scram_test {

// RFC 7677, section 3.
const std::string FIRST = "n,,n=user,r=rOprNGfwEbeRWgbNEkqO";
const std::string SERVER_NONCE = "%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0";
const std::string NONCE = "r=rOprNGfwEbeRWgbNEkqO" + SERVER_NONCE;
const std::string LAST = "c=biws," + NONCE + ",p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=";
constexpr HashFunction SHA_256 = HashFunction::SHA_256;

UserTable table_with(
    const ByteVector& salt = from_base64("W22ZaJ0SNY7soEsUEjb6gQ==").value_or(ByteVector()),
    std::uint32_t iterations = 4096) {
    ByteVector block = salt;
    ByteWriter(block).u32(1);
    ByteVector salted(digest_bytes(SHA_256));
    for (std::uint32_t round = 0; round < iterations; ++round) {
        block = hmac_with(SHA_256, as_byte_span("pencil"), block);
        for (std::size_t i = 0; i < salted.size(); ++i)
            salted[i] ^= block[i];
    }
    UserTable users;
    users.apply(MutationId(1), {"user", SHA_256, make_credential(SHA_256, salted, salt, iterations),
                                sha256(salt)});
    return users;
}

Result<std::string> log_in(const UserTable& users, const std::string& first,
                           const std::string& last) {
    ScramExchange exchange(SHA_256);
    MORTAR_TRY(exchange.challenge(first, users, SERVER_NONCE));
    return exchange.verify(last, users);
}

TEST(Scram, follows_rfc_7677) {
    const UserTable users = table_with();
    EXPECT_EQ(ScramExchange(SHA_256).challenge(FIRST, users, SERVER_NONCE).value(),
              NONCE + ",s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096");
    EXPECT_EQ(log_in(users, FIRST, LAST).value(), "v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=");
}

TEST(Scram, hmac_sha_512_follows_rfc_4231) {
    EXPECT_EQ(to_hex(hmac_with(HashFunction::SHA_512, as_byte_span("Jefe"),
                               as_byte_span("what do ya want for nothing?"))),
              "164b7a7bfcf819e2e395fbe73b56e0a387bd64222e831fd610270cd7ea250554"
              "9758bf75c05a994a6d034f65f8f0e6fdcaeab1a34d4a6b4b636e070a38bce737");
}

TEST(Scram, refuses_every_truncated_or_altered_message) {
    const UserTable users = table_with();
    for (std::size_t at = 0; at < LAST.size(); ++at) {
        EXPECT_FALSE(log_in(users, FIRST, LAST.substr(0, at)).ok()) << at;
        EXPECT_FALSE(log_in(users, FIRST, std::string(LAST).replace(at, 1, "y")).ok() &&
                     LAST[at] != 'y')
            << at;
    }
    for (std::size_t at = 0; at < FIRST.size(); ++at) {
        EXPECT_FALSE(log_in(users, FIRST.substr(0, at), LAST).ok()) << at;
        EXPECT_FALSE(log_in(users, std::string(FIRST).replace(at, 1, "y"), LAST).ok()) << at;
    }
}

TEST(Scram, refuses_what_it_does_not_offer) {
    for (const char* first : {"p=tls-unique,,n=u,r=r", "n,a=other,n=u,r=r", "n,,m=x,n=u,r=r",
                              "n,,n=u=2,r=r", "n,,n=u,r=r,tokenauth=true"})
        EXPECT_TRUE(ScramExchange(SHA_256).challenge(first, {}, "s").is(ErrorCode::AUTH_FAILED))
            << first;
}

TEST(Scram, an_unknown_user_looks_like_a_known_one) {
    const auto salt_of_nobody = [](std::string_view real_salt) {
        const ByteSpan bytes = as_byte_span(real_salt);
        const std::string reply =
            ScramExchange(SHA_256)
                .challenge("n,,n=nobody,r=c", table_with({bytes.begin(), bytes.end()}, 5000), "s")
                .value();
        EXPECT_TRUE(reply.starts_with("r=cs,s=") && reply.ends_with(",i=5000")) << reply;
        return std::string(
            as_string_view(from_base64(reply.substr(7, reply.size() - 14)).value_or(ByteVector())));
    };
    const std::string text = salt_of_nobody("1a2b3c4d5e6f7g8h9i0jklmnop");
    EXPECT_EQ(text.size(), 26U);
    EXPECT_EQ(text.find_first_not_of("0123456789abcdefghijklmnopqrstuvwxyz"), std::string::npos);
    EXPECT_NE(text, salt_of_nobody("1a2b3c4d5e6f7g8h9i0jklmnoq")) << "the table's secret counts";
    EXPECT_EQ(salt_of_nobody(std::string(64, '?')).size(), 64U);
}

}  // namespace mortar::kafka::scram_test
