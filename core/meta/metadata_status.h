// MetadataStatus says whether the metadata log can be used, and if not, why. Its content is intact, quarantined or faulty.
// Independently of that, its files work, or have failed and are being opened again; and the log is running or stopping.
// It notifies nobody: whoever changes it does, through MetadataEvents.
#pragma once

#include <optional>
#include <string>
#include <utility>

#include "core/base/ids.h"
#include "core/base/result.h"

namespace mortar {

class MetadataStatus {
  public:
    explicit MetadataStatus(std::string directory) : directory_(std::move(directory)) {}

    bool is_intact() const { return content_ == Content::INTACT; }
    bool is_quarantined() const { return content_ == Content::QUARANTINED; }
    bool is_faulty() const { return content_ == Content::FAULTY; }
    std::optional<Sequence> faulty_from() const {
        return is_intact() ? std::nullopt : std::optional(first_bad_);
    }
    // Recovery could trust none of the files.
    void quarantine() { lose_content(Content::QUARANTINED, Sequence(1)); }
    // This committed mutation does not fit the catalog.
    void mark_faulty(Sequence sequence) { lose_content(Content::FAULTY, sequence); }
    void mark_intact() { content_ = Content::INTACT; }

    // Nothing is written until the files were opened again.
    const std::optional<Error>& failure() const { return failure_; }
    void set_failure(std::optional<Error> failure) { failure_ = std::move(failure); }
    bool is_stopping() const { return is_stopping_; }
    void stop() { is_stopping_ = true; }

    bool is_closed() const { return is_stopping_ || failure_.has_value(); }
    bool is_read_only() const { return failure_.has_value() || is_faulty(); }
    Result<void> check_open() const {
        if (is_closed()) return make_error(ErrorCode::LOG_CLOSED, directory_ + " is closed");
        return {};
    }
    const std::string& directory() const { return directory_; }

  private:
    enum class Content : std::uint8_t { INTACT, QUARANTINED, FAULTY };

    void lose_content(Content content, Sequence first_bad) {
        MORTAR_ASSERT(!is_quarantined());
        content_ = content;
        first_bad_ = first_bad;
    }

    std::string directory_;
    Content content_ = Content::INTACT;
    Sequence first_bad_;
    std::optional<Error> failure_;
    bool is_stopping_ = false;
};

}  // namespace mortar
