// mortarmq-hash-token: makes a token, or turns one into the digest line that the broker stores.
#include <sodium/randombytes.h>

#include <array>
#include <cstdio>
#include <cstring>
#include <string>
#include <string_view>

#include "core/base/hash.h"
#include "core/base/token_file.h"
#include "tools/programs/common/program.h"

namespace {
using mortar::ByteSpan;

constexpr int DONE = 0;
constexpr int OUTPUT_LOST = 1;
constexpr int BAD_ARGUMENTS = 2;
constexpr std::size_t TOKEN_RANDOM_BYTES = 32;

constexpr char HELP[] =
    "usage: mortarmq-hash-token [--new]\n"
    "\nPrints the digest of a client token, as a line for data_dir/auth/client.sha256.\n"
    "Without arguments, reads a token file from standard input: the token alone, or the output\n"
    "of --new. Blanks around the token and a byte order mark are ignored.\n"
    "\n  --new       generate a token from 32 random bytes; print `token ...` and `digest ...`\n"
    "  --help      print this help\n"
    "  --version   print the version\n"
    "\nexamples:\n"
    "  mortarmq-hash-token --new\n"
    "  mortarmq-hash-token < token.txt >> data/auth/client.sha256\n"
    "\nexit status: 0 success, 1 the output could not be written, 2 invalid arguments or no "
    "token\n";

std::string digest_line(std::string_view token) {
    return mortar::to_hex(mortar::sha256(mortar::as_byte_span(token)));
}

int make_new() {
    std::array<std::byte, TOKEN_RANDOM_BYTES> random;
    randombytes_buf(random.data(), random.size());
    const std::string token = mortar::to_hex(random);
    std::printf("token  %s\ndigest %s\n", token.c_str(), digest_line(token).c_str());
    return DONE;
}

int hash_input() {
    std::string text(mortar::TOKEN_FILE_SIZE_MAX + 1, '\0');
    text.resize(std::fread(text.data(), 1, text.size(), stdin));
    const mortar::Result<std::string> token =
        text.size() > mortar::TOKEN_FILE_SIZE_MAX
            ? mortar::make_error(mortar::ErrorCode::INVALID_ARGUMENT, "the file is too long")
            : mortar::parse_token_file(text);
    if (!token.ok()) {
        std::fprintf(stderr, "mortarmq-hash-token: a token is one line of 1..%zu bytes; %s\n",
                     mortar::TOKEN_LENGTH_MAX, token.error().detail.c_str());
        return BAD_ARGUMENTS;
    }
    if (*token != mortar::verbatim_token(text)) {
        std::fputs(
            "mortarmq-hash-token: note: this is the digest of the token alone, without the "
            "blanks, labels or byte order mark around it\n",
            stderr);
    }
    std::printf("%s\n", digest_line(*token).c_str());
    return DONE;
}

int run(int argument_count, char** arguments) {
    if (argument_count == 1) return hash_input();
    const std::string_view argument = arguments[1];
    if (argument_count == 2 && argument == "--new") return make_new();
    if (argument_count == 2 && argument == "--help") {
        std::fputs(HELP, stdout);
        return DONE;
    }
    if (argument_count == 2 && argument == "--version") {
        std::puts("mortarmq-hash-token " MORTAR_VERSION);
        return DONE;
    }
    std::fputs(HELP, stderr);
    return BAD_ARGUMENTS;
}
}  // namespace

int main(int argument_count, char** arguments) {
    mortar::open_standard_files();
    return mortar::finish_output("mortarmq-hash-token", run(argument_count, arguments),
                                 OUTPUT_LOST);
}
