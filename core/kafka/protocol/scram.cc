#include "core/kafka/protocol/scram.h"

#include <algorithm>

namespace mortar::kafka {
namespace {

// The Java client's salts are numbers in base 36. Those of other clients are any bytes.
constexpr std::string_view JAVA_SALT_DIGITS = "0123456789abcdefghijklmnopqrstuvwxyz";

Error scram_failure(const std::string& why) {
    return make_error(ErrorCode::AUTH_FAILED, "SCRAM authentication failed: " + why);
}

std::string_view take_scram_field(std::string_view& text) {
    const std::string_view field = text.substr(0, text.find(','));
    text.remove_prefix(std::min(text.size(), field.size() + 1));
    return field;
}

Result<std::string_view> take_scram_value(std::string_view& text, const std::string& prefix) {
    const std::string_view field = take_scram_field(text);
    if (!field.starts_with(prefix) || field == prefix)
        return scram_failure("the message lacks the attribute " + prefix);
    return field.substr(prefix.size());
}

Result<std::string> unescape_scram_name(std::string_view text) {
    std::string name;
    while (!text.empty()) {
        const bool is_escape = text.front() == '=';
        if (is_escape && !text.starts_with("=2C") && !text.starts_with("=3D"))
            return scram_failure("the user name has an invalid escape");
        name.push_back(text.starts_with("=2C") ? ',' : text.front());
        text.remove_prefix(is_escape ? 3 : 1);
    }
    return name;
}

// Rendezvous hashing: a new user changes the choice for few names.
const ScramCredential* choose_decoy_model(const UserTable& users, HashFunction function,
                                          std::uint64_t name_hash) {
    const ScramCredential* model = nullptr;
    std::uint64_t highest = 0;
    for (const auto& [name, user] : users.all()) {
        const std::uint64_t rank = Rng(name_hash ^ user.user_id.value).next();
        if (rank < highest || !user.credentials.contains(function)) continue;
        highest = rank;
        model = &user.credentials.at(function);
    }
    return model;
}

// For an unknown user. It is the same at each attempt and on each node, and looks like some real user's.
ScramCredential make_decoy(const UserTable& users, HashFunction function, std::string_view user) {
    ByteVector seed = hmac_with(function, users.decoy_key(), as_byte_span(user));
    const ScramCredential usual{SCRAM_ITERATIONS_MIN, ByteVector(sizeof(SecretKey))};
    const ScramCredential* chosen =
        choose_decoy_model(users, function, load_be<std::uint64_t>(seed.data()));
    const ScramCredential& model = chosen != nullptr ? *chosen : usual;
    ScramCredential decoy{model.iterations, {}, seed, seed};
    // A decoy that changes its shape changes entirely, as with a new password.
    const bool is_text =
        as_string_view(model.salt).find_first_not_of(JAVA_SALT_DIGITS) == std::string_view::npos;
    ByteWriter(seed).u32(model.iterations);
    ByteWriter(seed).u64(model.salt.size());
    if (is_text) decoy.salt.push_back(model.salt.front());  // leading digits are not uniform
    while (decoy.salt.size() < model.salt.size()) {
        for (const std::byte random : hmac_with(function, seed, decoy.salt)) {
            const char digit =
                JAVA_SALT_DIGITS[std::to_integer<std::size_t>(random) % JAVA_SALT_DIGITS.size()];
            decoy.salt.push_back(is_text ? static_cast<std::byte>(digit) : random);
        }
    }
    decoy.salt.resize(model.salt.size());
    return decoy;
}

}  // namespace

// A stream's later values follow from its first, but the operating system seeds each new stream.
SecretKey draw_secret(RngSource& source) {
    SecretKey secret;
    for (std::size_t at = 0; at < secret.size(); at += sizeof(std::uint64_t))
        store_be(&secret[at], source.stream("kafka.secret").next());
    return secret;
}

ScramCredential make_credential(HashFunction function, ByteSpan salted_password, ByteSpan salt,
                                std::uint32_t iterations) {
    const ByteVector client_key = hmac_with(function, salted_password, as_byte_span("Client Key"));
    return {iterations, ByteVector(salt.begin(), salt.end()), hash_with(function, client_key),
            hmac_with(function, salted_password, as_byte_span("Server Key"))};
}

Result<std::string> ScramExchange::challenge(std::string_view message, const UserTable& users,
                                             std::string_view server_nonce) {
    MORTAR_ASSERT(!has_challenged());
    std::string_view rest = message;
    const std::string_view binding = take_scram_field(rest);
    if (binding != "n" && binding != "y")
        return scram_failure("the message is malformed, or asks for channel binding");
    const std::string_view acting_as = take_scram_field(rest);
    const std::string bare(rest);
    const std::string escaped_name(MORTAR_TRY(take_scram_value(rest, "n=")));
    const std::string client_nonce(MORTAR_TRY(take_scram_value(rest, "r=")));
    if (!acting_as.empty() && acting_as != "a=" + escaped_name)
        return scram_failure("a user cannot act as another");
    while (!rest.empty()) {
        if (take_scram_field(rest) == "tokenauth=true")
            return scram_failure("there are no delegation tokens");
    }
    user_ = MORTAR_TRY(unescape_scram_name(escaped_name));
    // For a known user too, so that both take the same time.
    credential_ = make_decoy(users, function_, user_);
    if (const ScramCredential* known = users.find(user_, function_)) credential_ = *known;
    header_ = message.substr(0, message.size() - bare.size());
    nonce_ = client_nonce + std::string(server_nonce);
    std::string reply = "r=" + nonce_ + ",s=" + to_base64(credential_.salt) +
                        ",i=" + std::to_string(credential_.iterations);
    transcript_ = bare + "," + reply + ",";
    return reply;
}

Result<std::string> ScramExchange::verify(std::string_view message, const UserTable& users) {
    MORTAR_ASSERT(has_challenged());
    std::string_view rest = message;
    // Some clients leave the name to act as out of the header that they repeat.
    const std::string_view header = MORTAR_TRY(take_scram_value(rest, "c="));
    if (header != to_base64(as_byte_span(header_)) &&
        header != to_base64(as_byte_span(header_.substr(0, 1) + ",,")))
        return scram_failure("the header differs from that of the first message");
    // Older versions of librdkafka put their own nonce in front once more.
    const std::string_view nonce = MORTAR_TRY(take_scram_value(rest, "r="));
    if (!nonce.ends_with(nonce_)) return scram_failure("the nonce is not that of this exchange");
    const std::size_t last_comma = message.rfind(',');
    rest = message.substr(last_comma + 1);
    ByteVector key = from_base64(MORTAR_TRY(take_scram_value(rest, "p="))).value_or(ByteVector());
    if (key.size() != digest_bytes(function_)) return scram_failure("the proof is malformed");

    const std::string signed_text =
        std::move(transcript_) + std::string(message.substr(0, last_comma));
    const ByteVector signature =
        hmac_with(function_, credential_.stored_key, as_byte_span(signed_text));
    for (std::size_t i = 0; i < key.size(); ++i)
        key[i] ^= signature[i];
    const bool knows_password = equal_secrets(hash_with(function_, key), credential_.stored_key);
    if (!knows_password || !is_current(users))
        return scram_failure("the user name or the password is wrong");
    return "v=" +
           to_base64(hmac_with(function_, credential_.server_key, as_byte_span(signed_text)));
}

bool ScramExchange::is_current(const UserTable& users) const {
    const ScramCredential* current = users.find(user_, function_);
    return current != nullptr && *current == credential_;
}

}  // namespace mortar::kafka
