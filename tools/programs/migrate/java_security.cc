#include "tools/programs/migrate/java_security.h"

#include <fmt/format.h>
#include <openssl/err.h>
#include <openssl/pkcs12.h>

#include <algorithm>
#include <memory>

#include "core/base/hash.h"
#include "core/base/text_input.h"
#include "tools/programs/common/program.h"

namespace mortar::migrate {
namespace {

constexpr std::size_t STORE_BYTES_MAX = 4U << 20;
constexpr std::string_view JKS_MAGIC = "\xFE\xED\xFE\xED";
constexpr std::string_view PEM_DASHES = "-----";

Error bad_property(std::string why) {
    return make_error(ErrorCode::INVALID_ARGUMENT, std::move(why));
}

// Removes it. Empty if it is not set.
std::string take_property(Properties& properties, const std::string& name) {
    const auto taken = properties.extract(name);
    return taken.empty() ? "" : taken.mapped();
}

// Words and quoted strings, without the equals signs and the semicolon.
Result<std::vector<std::string>> split_jaas(std::string_view text) {
    constexpr std::string_view SEPARATORS = " \t\r\n=;";
    std::vector<std::string> words;
    for (std::size_t at = text.find_first_not_of(SEPARATORS); at != text.npos;
         at = text.find_first_not_of(SEPARATORS, at + 1)) {
        const bool is_quoted = text[at] == '"' || text[at] == '\'';
        const std::string_view ends = is_quoted ? text.substr(at++, 1) : SEPARATORS;
        std::string& word = words.emplace_back();
        for (; at < text.size() && ends.find(text[at]) == ends.npos; ++at)
            word += text[text[at] == '\\' && at + 1 < text.size() ? ++at : at];
        if (is_quoted && at == text.size())
            return bad_property("sasl.jaas.config lacks a closing quote");
    }
    return words;
}

Result<void> translate_jaas(Properties& properties) {
    const Properties names = {{"username", "sasl.username"},
                              {"password", "sasl.password"},
                              {"keyTab", "sasl.kerberos.keytab"},
                              {"principal", "sasl.kerberos.principal"},
                              {"serviceName", "sasl.kerberos.service.name"}};
    const std::string jaas = take_property(properties, "sasl.jaas.config");
    const std::vector<std::string> words = MORTAR_TRY(split_jaas(jaas));
    if (words.empty()) return {};
    if (!words[0].ends_with(".PlainLoginModule") && !words[0].ends_with(".ScramLoginModule") &&
        !words[0].ends_with(".Krb5LoginModule"))
        return bad_property(
            "sasl.jaas.config must name PlainLoginModule, ScramLoginModule or Krb5LoginModule");
    if (words.size() % 2 != 0)
        return bad_property("sasl.jaas.config must be MODULE required NAME=\"VALUE\" ...;");
    for (std::size_t i = 2; i < words.size(); i += 2) {
        if (names.contains(words[i])) properties[names.at(words[i])] = words[i + 1];
    }
    return {};
}

// Java accepts PEM with blanks or nothing in place of its line breaks.
std::string with_pem_lines(std::string_view text) {
    constexpr std::size_t LINE_BYTES = 64;
    std::string pem;
    for (bool is_label = false; !text.empty(); is_label = !is_label) {
        std::string part(text.substr(0, text.find(PEM_DASHES)));
        text.remove_prefix(std::min(part.size() + PEM_DASHES.size(), text.size()));
        if (is_label) {
            pem += fmt::format("{0}{1}{0}\n", PEM_DASHES, part);
            continue;
        }
        std::erase_if(part, [](char c) { return c <= ' '; });
        for (std::size_t at = 0; at < part.size(); at += LINE_BYTES)
            pem += part.substr(at, LINE_BYTES) + "\n";
    }
    return pem;
}

std::string certificate_pem(ByteSpan der) {
    return with_pem_lines("-----BEGIN CERTIFICATE-----" + to_base64(der) +
                          "-----END CERTIFICATE-----");
}

// JKS does not encrypt certificates. Empty if the store is malformed.
std::string jks_certificates(std::string_view store) {
    constexpr std::uint32_t PRIVATE_KEY_ENTRY = 1;
    ByteReader reader(as_byte_span(store.substr(JKS_MAGIC.size())));
    const bool has_types = reader.u32() >= 2;
    std::string pem;
    for (std::uint32_t left = reader.u32(); left > 0 && !reader.failed(); --left) {
        const bool has_key = reader.u32() == PRIVATE_KEY_ENTRY;
        (void)reader.bytes(reader.u16() + sizeof(std::uint64_t));  // its alias and date
        if (has_key) (void)reader.bytes(reader.u32());
        const std::uint32_t chain_length = has_key ? reader.u32() : 1;
        for (std::uint32_t i = 0; i < chain_length && !reader.failed(); ++i) {
            if (has_types) (void)reader.bytes(reader.u16());
            const ByteSpan der = reader.bytes(reader.u32());
            if (i == 0) pem += certificate_pem(der);
        }
    }
    return reader.failed() ? "" : pem;
}

// Empty if the store is malformed, or the password is wrong.
std::string pkcs12_certificates(std::string_view store, const std::string& password) {
    const auto* bytes = reinterpret_cast<const unsigned char*>(store.data());
    const std::unique_ptr<PKCS12, void (*)(PKCS12*)> parsed(
        d2i_PKCS12(nullptr, &bytes, std::ssize(store)), PKCS12_free);
    STACK_OF(X509)* certificates = nullptr;
    if (parsed != nullptr)
        PKCS12_parse(parsed.get(), password.c_str(), nullptr, nullptr, &certificates);
    std::string pem;
    while (X509* certificate = sk_X509_shift(certificates)) {
        ByteVector der(static_cast<std::size_t>(std::max(i2d_X509(certificate, nullptr), 0)));
        auto* at = reinterpret_cast<unsigned char*>(der.data());
        i2d_X509(certificate, &at);
        X509_free(certificate);
        pem += certificate_pem(der);
    }
    sk_X509_free(certificates);
    ERR_clear_error();
    return pem;
}

bool is_pem(std::string_view store) {
    return store.find("-----BEGIN ") != store.npos;
}

// As in Java, a file's contents decide between JKS and PKCS12, whatever its stated type.
Result<void> translate_trust_store(Properties& properties) {
    properties.erase("ssl.truststore.type");
    const std::string password = take_property(properties, "ssl.truststore.password");
    const std::string path = take_property(properties, "ssl.truststore.location");
    if (path.empty()) return {};
    const std::string store = MORTAR_TRY(read_text_file(path, STORE_BYTES_MAX));
    if (is_pem(store)) {
        properties["ssl.ca.location"] = path;
        return {};
    }
    properties["ssl.ca.pem"] = store.starts_with(JKS_MAGIC) ? jks_certificates(store)
                                                            : pkcs12_certificates(store, password);
    if (!properties["ssl.ca.pem"].empty()) return {};
    return bad_property("no certificate can be read from " + path +
                        ": check ssl.truststore.password, or name a file that holds the output of "
                        "keytool -list -rfc");
}

Result<void> translate_key_store(Properties& properties) {
    properties.erase("ssl.keystore.type");
    const std::string path = take_property(properties, "ssl.keystore.location");
    if (path.empty()) return {};
    const std::string store = MORTAR_TRY(read_text_file(path, STORE_BYTES_MAX));
    if (store.starts_with(JKS_MAGIC))
        return bad_property(
            path +
            " is a JKS key store: convert it with keytool -importkeystore -deststoretype PKCS12");
    if (is_pem(store)) {
        properties["ssl.certificate.location"] = properties["ssl.key.location"] = path;
    } else {
        properties["ssl.keystore.location"] = path;
    }
    return {};
}

}  // namespace

Result<void> translate_java_security(Properties& properties) {
    for (const auto& [java, own] :
         Properties{{"ssl.truststore.certificates", "ssl.ca.pem"},
                    {"ssl.keystore.certificate.chain", "ssl.certificate.pem"},
                    {"ssl.keystore.key", "ssl.key.pem"}}) {
        if (properties.contains(java))
            properties[own] = with_pem_lines(take_property(properties, java));
    }
    const auto identification = properties.find("ssl.endpoint.identification.algorithm");
    if (identification != properties.end() && identification->second.empty())
        identification->second = "none";
    MORTAR_TRY(translate_jaas(properties));
    MORTAR_TRY(translate_trust_store(properties));
    return translate_key_store(properties);
}

}  // namespace mortar::migrate
