#include "io-real/tls/pem_file.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <filesystem>
#include <fstream>
#include <string_view>

#include "core/base/text_input.h"

namespace mortar::tls {
namespace {

constexpr std::size_t PEM_INSPECTED_BYTES_MAX = 4u << 20;
constexpr std::string_view PEM_BEGIN = "-----BEGIN ";
constexpr std::string_view PEM_END = "-----END ";

struct PemKind {
    std::string_view label_end;
    std::string_view description;
};
// The first that matches applies.
constexpr auto PEM_KINDS = std::to_array<PemKind>(
    {{"CERTIFICATE REQUEST-----", "a certificate request, which an authority has yet to sign"},
     {"OPENSSH PRIVATE KEY-----", "an SSH key"},
     {"PRIVATE KEY-----", "a private key"},
     {"PUBLIC KEY-----", "a public key"},
     {"PKCS7-----", "a PKCS #7 bundle; convert it with `openssl pkcs7 -print_certs`"},
     {"CERTIFICATE-----", "a certificate"}});

// An ASN.1 sequence. A length below 128 bytes must fit exactly, since text can begin with "0" too.
bool looks_like_der(std::string_view bytes) {
    if (bytes.size() < 2 || bytes.front() != 0x30) return false;
    const auto length = static_cast<unsigned char>(bytes[1]);
    return length >= 0x80 ? length <= 0x84 : length + 2u == bytes.size();
}

std::size_t count_in(std::string_view text, std::string_view part) {
    std::size_t count = 0;
    for (std::size_t at = text.find(part); at != text.npos; at = text.find(part, at + 1))
        ++count;
    return count;
}

std::string pem_layout_mistake(std::string_view text) {
    const std::size_t begin = text.find(PEM_BEGIN);
    if (begin == text.npos) return "it is not in PEM format: there is no -----BEGIN line";
    if (count_in(text, "\r") > count_in(text, "\r\n") + count_in(text, "\n"))
        return "its lines end in CR alone; save it with LF or CRLF line ends";
    if (count_in(text, PEM_BEGIN) > count_in(text, PEM_END))
        return "it is truncated: an -----END line is missing";
    if (text.find('\n', begin) > text.find(PEM_END, begin))
        return "its line breaks are lost; -----BEGIN and -----END each need a line of their own";
    if (text.find("----------BEGIN ") != text.npos)
        return "a line break is missing between an -----END line and the next -----BEGIN";
    if (begin > 0 && text[begin - 1] != '\n')
        return "its -----BEGIN line is indented, or other text precedes it on that line";
    return "";
}

std::string pem_mistake(std::string_view bytes, PemContent wanted) {
    const bool wants_key = wanted == PemContent::PRIVATE_KEY;
    if (looks_like_der(bytes)) {
        return fmt::format(
            "it is binary (DER or PKCS #12), not PEM; convert it with `openssl {} -inform DER` or "
            "`openssl pkcs12`",
            wants_key ? "pkey" : "x509");
    }
    const Result<std::string_view> text = decode_text(bytes);
    if (!text.ok()) return text.error().detail;
    if (trim_blanks(*text).empty()) return "the file is empty";
    if (std::string mistake = pem_layout_mistake(*text); !mistake.empty()) return mistake;
    const auto is_present = [&text](std::string_view part) {
        return text->find(part) != text->npos;
    };
    if (is_present(wants_key ? "PRIVATE KEY-----" : "CERTIFICATE-----") && !is_present("OPENSSH"))
        return "the text between its -----BEGIN and -----END lines is corrupt";
    const auto* kind = std::ranges::find_if(PEM_KINDS, is_present, &PemKind::label_end);
    return kind == PEM_KINDS.end() ? "" : fmt::format("the file holds {}", kind->description);
}

}  // namespace

std::string explain_pem_file(const std::string& path, PemContent wanted,
                             const std::string& openssl_reason) {
    std::error_code failed;
    if (std::filesystem::is_directory(path, failed)) return "it is a directory";
    if (!std::filesystem::exists(path, failed)) return openssl_reason + relative_path_note(path);
    // Fails for a pipe too, which cannot be read twice.
    const std::uintmax_t size = std::filesystem::file_size(path, failed);
    if (failed || size > PEM_INSPECTED_BYTES_MAX) return openssl_reason;
    std::string bytes(size, '\0');
    std::ifstream file(path, std::ios::binary);
    if (!file.read(bytes.data(), static_cast<std::streamsize>(size))) return openssl_reason;
    const std::string mistake = pem_mistake(bytes, wanted);
    return mistake.empty() ? openssl_reason : mistake;
}

std::string relative_path_note(const std::string& path) {
    std::error_code failed;
    const std::filesystem::path directory = std::filesystem::current_path(failed);
    if (failed || path.starts_with('/')) return "";
    return fmt::format(" (the path is relative to the working directory, {})", directory.string());
}

}  // namespace mortar::tls
