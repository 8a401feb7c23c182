// BodySigning decides whether a PUT signs the SHA-256 of its body, which adds almost half to the cost of the MD5 that it always has.
// Shape: a large body goes without it if nobody can alter it on its way, and the server's ETags have shown that it computes the MD5.
//        Any number of threads may call it at once.
#pragma once

#include <atomic>

#include "io-real/store/s3_http.h"

namespace mortar::store {

class BodySigning {
  public:
    explicit BodySigning(const S3Server& server)
        : is_required_(!server.is_loopback && !server.bucket_url.starts_with("https://")) {}

    bool is_needed(std::size_t body_bytes) const {
        return body_bytes < UNSIGNED_BYTES_MIN || is_required_ || !has_md5_etags_;
    }
    void on_md5_etag() { has_md5_etags_ = true; }
    // For all further bodies.
    void require() { is_required_ = true; }

  private:
    static constexpr std::size_t UNSIGNED_BYTES_MIN = 1U << 20;

    std::atomic<bool> is_required_;
    std::atomic<bool> has_md5_etags_ = false;
};

}  // namespace mortar::store
