// Text files as editors and shells save them: byte order marks, CRLF line ends and stray blanks.
// Errors: INVALID_ARGUMENT names the encoding of text that is not UTF-8. Callers add the file's name.
// All results are views into the argument.
#pragma once

#include <cstddef>
#include <string_view>
#include <vector>

#include "core/base/result.h"

namespace mortar {

// Drops a UTF-8 byte order mark and refuses UTF-16 and UTF-32, with or without a mark. Other bytes
// pass unchanged. `bytes` is a whole file or the start of a stream.
Result<std::string_view> decode_text(std::string_view bytes);

// True while the start of a stream is too short for decode_text: read more, unless it has ended.
bool may_be_incomplete_mark(std::string_view start);

// Drops the CR of a CRLF from a line that was split at LF.
std::string_view without_carriage_return(std::string_view line);

// Drops white space from both ends, including the no-break spaces, zero-width spaces and byte order
// marks that pasting and concatenating files leave behind.
std::string_view trim_blanks(std::string_view text);

struct TextLine {
    std::size_t number = 0;  // from 1
    std::string_view text;
};

// The trimmed, non-empty lines of a whole file. Lines end in LF, CRLF or CR.
Result<std::vector<TextLine>> nonblank_lines(std::string_view bytes);

// Compares ASCII letters without regard to case.
bool equals_ignoring_case(std::string_view left, std::string_view right);

}  // namespace mortar
