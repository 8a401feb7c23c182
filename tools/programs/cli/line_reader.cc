#include "tools/programs/cli/line_reader.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <condition_variable>
#include <cstring>
#include <mutex>
#include <utility>

#include "core/base/text_input.h"
#include "io-real/threads.h"

namespace mortar::cli {

namespace {

// Cuts one file into lines as its bytes arrive.
class Splitter {
  public:
    Splitter(LineReader::Mode mode, std::size_t line_bytes_max, const CsvOptions& csv)
        : mode_(mode),
          line_bytes_max_(line_bytes_max),
          needs_decoding_(is_text() || mode == LineReader::Mode::CSV),
          csv_(csv) {}

    // Empty bytes are the end of the file.
    Result<void> add(std::string_view bytes, std::vector<std::string>& lines) {
        const bool is_end = bytes.empty();
        const bool is_whole = mode_ == LineReader::Mode::WHOLE_FILE;
        std::size_t searched = rest_.size();
        rest_.append(bytes);
        if (needs_decoding_) {
            if (!is_end && may_be_incomplete_mark(rest_)) return {};
            const Result<std::string_view> text = decode_text(rest_);
            if (!text.ok()) {
                return make_error(text.error().code,
                                  text.error().detail +
                                      (is_text() ? ", or give --raw if it is binary data" : ""));
            }
            rest_.erase(0, rest_.size() - text->size());
            needs_decoding_ = false;
            searched = 0;
        }
        if (mode_ == LineReader::Mode::CSV) return add_rows(is_end, lines);
        std::size_t begin = 0;
        for (std::size_t end = is_whole ? std::string::npos : rest_.find('\n', searched);
             end != std::string::npos; end = rest_.find('\n', begin)) {
            const std::string_view line = std::string_view(rest_).substr(begin, end - begin);
            lines.emplace_back(is_text() ? without_carriage_return(line) : line);
            begin = end + 1;
        }
        rest_.erase(0, begin);
        if (rest_.size() > line_bytes_max_) {
            return make_error(ErrorCode::INVALID_ARGUMENT,
                              fmt::format("{} is longer than {} bytes",
                                          is_whole ? "the file" : "a line", line_bytes_max_));
        }
        if (is_end && (is_whole || !rest_.empty())) lines.push_back(std::exchange(rest_, {}));
        return {};
    }

  private:
    Result<void> add_rows(bool is_end, std::vector<std::string>& rows) {
        MORTAR_TRY(csv_.split(rest_, is_end, rows));
        if (rest_.size() <= line_bytes_max_) return {};
        return make_error(ErrorCode::INVALID_ARGUMENT,
                          fmt::format("a row is longer than {} bytes, or lacks a closing quote",
                                      line_bytes_max_));
    }

    bool is_text() const { return mode_ == LineReader::Mode::TEXT; }

    LineReader::Mode mode_;
    std::size_t line_bytes_max_;
    bool needs_decoding_;
    CsvSplitter csv_;
    std::string rest_;
};

}  // namespace

struct LineReader::Shared {
    Mode mode = Mode::BYTES;
    std::size_t line_bytes_max = 0;
    CsvOptions csv;
    std::shared_ptr<Inbox> inbox;
    std::mutex mutex;
    std::condition_variable room;
    std::vector<std::string> lines;
    std::size_t lines_bytes = 0;
    bool stopped = false;
    bool ended = false;
    std::optional<Error> error;
    Event arrived;  // the loop's

    // False when nobody wants more.
    static bool hand_over(const std::shared_ptr<Shared>& shared, std::vector<std::string>& lines,
                          bool last) {
        {
            std::unique_lock lock(shared->mutex);
            shared->room.wait(lock, [&] {
                return shared->stopped ||
                       (shared->lines.size() < LINES_AHEAD && shared->lines_bytes < LINE_BYTES_MAX);
            });
            for (std::string& line : lines) {
                shared->lines_bytes += line.size();
                shared->lines.push_back(std::move(line));
            }
            shared->ended = shared->ended || last;
            if (shared->stopped) return false;
        }
        lines.clear();
        shared->inbox->post([shared] { shared->arrived.notify_all(); });
        return true;
    }

    static std::optional<Error> read_file(const std::shared_ptr<Shared>& shared,
                                          const std::string& path) {
        const bool is_stdin = path == "-";
        const int fd = is_stdin ? STDIN_FILENO : ::open(path.c_str(), O_RDONLY | O_CLOEXEC);
        if (fd < 0)
            return make_error(ErrorCode::IO_ERROR,
                              fmt::format("{}: {}", path, std::strerror(errno)));
        Splitter splitter(shared->mode, shared->line_bytes_max, shared->csv);
        std::vector<std::string> lines;
        std::vector<char> buffer(64 * 1024);
        std::optional<Error> failed;
        while (!failed) {
            const ssize_t count = ::read(fd, buffer.data(), buffer.size());
            if (count < 0 && errno == EINTR) continue;
            const Result<void> split =
                count < 0 ? make_error(ErrorCode::IO_ERROR, std::strerror(errno))
                          : splitter.add({buffer.data(), static_cast<std::size_t>(count)}, lines);
            if (!split.ok()) {
                failed = make_error(split.error().code,
                                    fmt::format("{}: {}", is_stdin ? "standard input" : path,
                                                split.error().detail));
            }
            if (count <= 0 || (!lines.empty() && !hand_over(shared, lines, false))) break;
        }
        if (!lines.empty()) (void)hand_over(shared, lines, false);
        if (!is_stdin) ::close(fd);
        return failed;
    }

    static void read_all(const std::shared_ptr<Shared>& shared,
                         const std::vector<std::string>& paths) {
        std::optional<Error> failed;
        for (const std::string& path : paths) {
            if (!failed) failed = read_file(shared, path);
        }
        if (failed) {
            const std::lock_guard lock(shared->mutex);
            shared->error = std::move(failed);
        }
        std::vector<std::string> none;
        (void)hand_over(shared, none, true);
    }
};

LineReader::LineReader(RealScheduler& loop, std::vector<std::string> paths, Mode mode,
                       std::size_t line_bytes_max, CsvOptions csv)
    : shared_(std::make_shared<Shared>()) {
    shared_->mode = mode;
    shared_->line_bytes_max = line_bytes_max;
    shared_->csv = std::move(csv);
    shared_->inbox = loop.inbox();
    start_thread("lines", [shared = shared_, paths = std::move(paths)] {
        Shared::read_all(shared, paths);
    }).detach();
}

LineReader::~LineReader() {
    stop();
}

void LineReader::stop() {
    const std::lock_guard lock(shared_->mutex);
    shared_->stopped = true;
    shared_->room.notify_all();
    shared_->arrived.notify_all();
}

Result<std::optional<std::string>> LineReader::next(Fiber& fiber) {
    while (taken_.empty()) {
        {
            const std::lock_guard lock(shared_->mutex);
            if (shared_->stopped) return std::optional<std::string>();
            std::swap(taken_, shared_->lines);
            shared_->lines_bytes = 0;
            std::reverse(taken_.begin(), taken_.end());
            shared_->room.notify_all();
            if (taken_.empty() && shared_->ended) {
                if (shared_->error) return *shared_->error;
                return std::optional<std::string>();
            }
        }
        if (taken_.empty()) MORTAR_TRY(shared_->arrived.wait(fiber));
    }
    std::optional<std::string> line = std::move(taken_.back());
    taken_.pop_back();
    return line;
}

}  // namespace mortar::cli
