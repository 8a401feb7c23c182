#include "io-real/tls/subject_name.h"

#include <algorithm>
#include <array>
#include <optional>
#include <string_view>

#include "core/base/assert.h"
#include "core/base/hash.h"

namespace mortar::tls {
namespace {

struct Keyword {
    int nid;
    std::string_view text;
};
constexpr auto KEYWORDS = std::to_array<Keyword>({{NID_commonName, "CN"},
                                                  {NID_countryName, "C"},
                                                  {NID_localityName, "L"},
                                                  {NID_stateOrProvinceName, "ST"},
                                                  {NID_organizationName, "O"},
                                                  {NID_organizationalUnitName, "OU"},
                                                  {NID_streetAddress, "STREET"},
                                                  {NID_domainComponent, "DC"},
                                                  {NID_userId, "UID"}});
// Java prints a value of any other type in hex.
constexpr std::array TEXT_TYPES = {V_ASN1_PRINTABLESTRING, V_ASN1_T61STRING, V_ASN1_IA5STRING,
                                   V_ASN1_GENERALSTRING,   V_ASN1_BMPSTRING, V_ASN1_UTF8STRING};

// Takes a buffer that OpenSSL has allocated. A negative size is its failure.
std::optional<std::string> take_buffer(unsigned char* bytes, int size) {
    std::optional<std::string> text;
    if (size >= 0) text.emplace(bytes, bytes + size);
    OPENSSL_free(bytes);
    return text;
}

std::string dotted_oid(const ASN1_OBJECT* object) {
    const int size = std::max(OBJ_obj2txt(nullptr, 0, object, 1), 0);
    std::string text(static_cast<std::size_t>(size), '\0');
    OBJ_obj2txt(text.data(), size + 1, object, 1);
    return text;
}

std::string hex_value(const ASN1_STRING* value) {
    const std::unique_ptr<ASN1_TYPE, Releaser<ASN1_TYPE_free>> typed(ASN1_TYPE_new());
    const bool is_copied =
        typed && ASN1_TYPE_set1(typed.get(), ASN1_STRING_type(value), value) == 1;
    MORTAR_ASSERT(is_copied);
    unsigned char* bytes = nullptr;
    const int size = i2d_ASN1_TYPE(typed.get(), &bytes);
    return "#" + to_hex(as_byte_span(take_buffer(bytes, size).value_or("")));
}

std::optional<std::string> text_value(const ASN1_STRING* value) {
    if (std::ranges::count(TEXT_TYPES, ASN1_STRING_type(value)) == 0) return std::nullopt;
    unsigned char* bytes = nullptr;
    const int size = ASN1_STRING_to_UTF8(&bytes, value);
    return take_buffer(bytes, size);
}

std::string escaped_value(std::string_view value) {
    constexpr std::string_view SPECIAL = ",=+<>#;\"\\";
    constexpr std::string_view BLANKS = " \r";
    const std::size_t first = value.find_first_not_of(BLANKS);
    const std::size_t last = value.find_last_not_of(BLANKS);
    std::string escaped;
    for (std::size_t i = 0; i < value.size(); ++i) {
        if (value[i] == '\0') {
            escaped += "\\00";
            continue;
        }
        if (i < first || i > last || SPECIAL.find(value[i]) != SPECIAL.npos) escaped += '\\';
        escaped += value[i];
    }
    return escaped;
}

std::string attribute_text(const X509_NAME_ENTRY* entry) {
    const ASN1_OBJECT* const type = X509_NAME_ENTRY_get_object(entry);
    const ASN1_STRING* const value = X509_NAME_ENTRY_get_data(entry);
    const auto* keyword = std::ranges::find(KEYWORDS, OBJ_obj2nid(type), &Keyword::nid);
    if (keyword == KEYWORDS.end()) return dotted_oid(type) + "=" + hex_value(value);
    const std::optional<std::string> text = text_value(value);
    return std::string(keyword->text) + "=" + (text ? escaped_value(*text) : hex_value(value));
}

}  // namespace

// The parts are reversed, but the attributes within one part keep their order.
std::string java_name(const X509_NAME* name) {
    const auto part_of = [name](int index) {
        return X509_NAME_ENTRY_set(X509_NAME_get_entry(name, index));
    };
    std::string text;
    for (int end = X509_NAME_entry_count(name); end > 0;) {
        int begin = end - 1;
        while (begin > 0 && part_of(begin - 1) == part_of(begin))
            --begin;
        for (int i = begin; i < end; ++i) {
            if (!text.empty()) text += i == begin ? ',' : '+';
            text += attribute_text(X509_NAME_get_entry(name, i));
        }
        end = begin;
    }
    return text;
}

}  // namespace mortar::tls
