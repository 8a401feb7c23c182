#include "io-real/store/s3_http.h"

#include <curl/curl.h>
#include <fmt/format.h>
#include <openssl/crypto.h>
#include <openssl/evp.h>

#include <algorithm>
#include <array>
#include <cstring>

#include "core/base/hash.h"

namespace mortar::store {
namespace {

constexpr long CONNECT_S_MAX = 10;
constexpr long SILENCE_S_MAX = 60;
constexpr long TRANSFER_BUFFER_BYTES = 256L << 10;
constexpr int ABANDON_CHECK_MS = 100;
constexpr std::size_t ERROR_BODY_BYTES_MAX = 64u << 10;

template <auto release>
struct Releaser {
    void operator()(auto* handle) const { release(handle); }
};
using HeaderList = std::unique_ptr<curl_slist, Releaser<curl_slist_free_all>>;

// `multi` keeps the open connection, and `easy` the TLS session.
struct Connection {
    std::unique_ptr<CURLM, Releaser<curl_multi_cleanup>> multi{curl_multi_init()};
    std::unique_ptr<CURL, Releaser<curl_easy_cleanup>> easy{curl_easy_init()};
};

// OpenSSL's SHA-256 uses the processor's instructions, and libsodium's does not.
Result<ByteVector> digest_of(const EVP_MD* function, ByteSpan bytes) {
    ByteVector digest(EVP_MAX_MD_SIZE);
    unsigned size = 0;
    if (EVP_Digest(bytes.data(), bytes.size(), reinterpret_cast<unsigned char*>(digest.data()),
                   &size, function, nullptr) != 1) {
        return make_error(ErrorCode::INVALID_CONFIG,
                          fmt::format("OpenSSL does not offer {}", EVP_MD_get0_name(function)));
    }
    digest.resize(size);
    return digest;
}

// libcurl signs each of these.
Result<HeaderList> headers_of(const S3Request& request, ByteSpan md5,
                              const Credentials& credentials) {
    std::vector<std::string> lines;
    if (request.signs_body) {
        const ByteVector sha256 = MORTAR_TRY(digest_of(EVP_sha256(), request.body));
        lines.push_back("x-amz-content-sha256: " + to_hex(sha256));
    } else {
        lines.emplace_back("x-amz-content-sha256: UNSIGNED-PAYLOAD");
    }
    if (request.method == S3Method::PUT) {
        // Some servers, such as SeaweedFS, compare only this one with the body.
        lines.push_back("Content-MD5: " + to_base64(md5));
        // With no type or application/octet-stream, SeaweedFS compresses what looks like text, and then decompresses
        // megabytes for each ranged request.
        lines.emplace_back("Content-Type: binary/octet-stream");
    }
    if (!credentials.session_token.empty())
        lines.push_back("x-amz-security-token: " + credentials.session_token);
    HeaderList headers;
    for (const std::string& line : lines) {
        headers.reset(curl_slist_append(headers.release(), line.c_str()));
        MORTAR_ASSERT(headers != nullptr);
    }
    return headers;
}

class Transfer {
  public:
    Transfer(Connection& connection, const S3Request& request, ByteVector buffer)
        : multi_(connection.multi.get()), easy_(connection.easy.get()), request_(request) {
        response_.body = std::move(buffer);
    }
    // The handle then has no pointer to this object and no copy of a secret.
    ~Transfer() {
        curl_multi_remove_handle(multi_, easy_);
        curl_easy_reset(easy_);
    }
    Transfer(const Transfer&) = delete;
    Transfer& operator=(const Transfer&) = delete;

    Result<S3Response> run(const S3Server& server, const Credentials& credentials,
                           const Abandoned& abandoned) {
        ByteVector md5;
        if (request_.method == S3Method::PUT) md5 = MORTAR_TRY(digest_of(EVP_md5(), request_.body));
        headers_ = MORTAR_TRY(headers_of(request_, md5, credentials));
        set_server(server, credentials);
        set_request();
        const CURLcode code = refused_option_ != CURLE_OK ? refused_option_ : perform(abandoned);
        if (abandoned) return make_error(ErrorCode::CANCELLED);
        if (code != CURLE_OK && !response_.is_cut) return failure(code, server);
        response_.status = status();
        const std::string etag = header("ETag");
        response_.has_etag = !etag.empty();
        response_.is_etag_md5 = !md5.empty() && etag == fmt::format("\"{}\"", to_hex(md5));
        response_.content_range = header("Content-Range");
        response_.bucket_region = header("x-amz-bucket-region");
        response_.date = header("Date");
        return std::move(response_);
    }

  private:
    template <class Value>
    void set(CURLoption option, Value value) {
        const CURLcode code = curl_easy_setopt(easy_, option, value);
        if (code != CURLE_OK) refused_option_ = code;
    }

    void set_server(const S3Server& server, const Credentials& credentials) {
        set(CURLOPT_URL, (server.bucket_url + request_.target).c_str());
        set(CURLOPT_PROTOCOLS_STR, "http,https");
        set(CURLOPT_HTTP_VERSION, long{CURL_HTTP_VERSION_1_1});
        set(CURLOPT_SSLVERSION, long{CURL_SSLVERSION_TLSv1_2});
        if (!server.ca_file.empty()) {
            set(CURLOPT_CAINFO, server.ca_file.c_str());
            set(CURLOPT_CAPATH, static_cast<const char*>(nullptr));
        }
        if (server.is_loopback) set(CURLOPT_PROXY, "");
        set(CURLOPT_AWS_SIGV4, fmt::format("aws:amz:{}:s3", server.region).c_str());
        set(CURLOPT_USERNAME, credentials.access_key_id.c_str());
        set(CURLOPT_PASSWORD, credentials.secret_access_key.c_str());
        set(CURLOPT_USERAGENT, "MortarMQ/" MORTAR_VERSION);
        set(CURLOPT_NOSIGNAL, 1L);
        set(CURLOPT_TCP_KEEPALIVE, 1L);
        set(CURLOPT_CONNECTTIMEOUT, CONNECT_S_MAX);
        set(CURLOPT_LOW_SPEED_LIMIT, 1L);
        set(CURLOPT_LOW_SPEED_TIME, SILENCE_S_MAX);
        set(CURLOPT_ERRORBUFFER, reason_.data());
    }

    void set_request() {
        set(CURLOPT_HTTPHEADER, headers_.get());
        set(CURLOPT_BUFFERSIZE, TRANSFER_BUFFER_BYTES);
        set(CURLOPT_WRITEFUNCTION, &on_received);
        set(CURLOPT_WRITEDATA, this);
        if (const std::optional<ObjectRange> range = request_.range) {
            const std::uint64_t last = range->offset + range->size_bytes - 1;
            set(CURLOPT_RANGE, fmt::format("{}-{}", range->offset, last).c_str());
        }
        if (request_.method == S3Method::DELETE) set(CURLOPT_CUSTOMREQUEST, "DELETE");
        if (request_.method != S3Method::PUT) return;
        set(CURLOPT_UPLOAD, 1L);
        set(CURLOPT_INFILESIZE_LARGE, static_cast<curl_off_t>(request_.body.size()));
        set(CURLOPT_UPLOAD_BUFFERSIZE, TRANSFER_BUFFER_BYTES);
        set(CURLOPT_READFUNCTION, &on_writable);
        set(CURLOPT_READDATA, this);
        // libcurl sends the request again if the server had closed the reused connection.
        set(CURLOPT_SEEKFUNCTION, &on_rewind);
        set(CURLOPT_SEEKDATA, this);
    }

    CURLcode perform(const Abandoned& abandoned) {
        if (curl_multi_add_handle(multi_, easy_) != CURLM_OK) return CURLE_FAILED_INIT;
        while (!abandoned) {
            int count = 0;
            if (curl_multi_perform(multi_, &count) != CURLM_OK) return CURLE_FAILED_INIT;
            if (const CURLMsg* done = curl_multi_info_read(multi_, &count))
                return done->data.result;
            if (curl_multi_poll(multi_, nullptr, 0, ABANDON_CHECK_MS, nullptr) != CURLM_OK)
                return CURLE_UNRECOVERABLE_POLL;
        }
        return CURLE_ABORTED_BY_CALLBACK;
    }

    static std::size_t on_received(char* data, std::size_t /*one*/, std::size_t size, void* self) {
        Transfer& transfer = *static_cast<Transfer*>(self);
        ByteVector& body = transfer.response_.body;
        std::uint64_t bytes_max = ERROR_BODY_BYTES_MAX;
        if (transfer.status() / 100 == 2)
            bytes_max = std::max(bytes_max, transfer.request_.response_bytes_max);
        if (body.size() + size > bytes_max) {
            transfer.response_.is_cut = true;
            return CURL_WRITEFUNC_ERROR;
        }
        const ByteSpan bytes = as_byte_span(std::string_view(data, size));
        body.insert(body.end(), bytes.begin(), bytes.end());
        return size;
    }

    static std::size_t on_writable(char* into, std::size_t /*one*/, std::size_t size, void* self) {
        Transfer& transfer = *static_cast<Transfer*>(self);
        const ByteSpan rest = transfer.request_.body.subspan(transfer.sent_bytes_);
        const std::size_t count = std::min(size, rest.size());
        if (count != 0) std::memcpy(into, rest.data(), count);
        transfer.sent_bytes_ += count;
        return count;
    }

    static int on_rewind(void* self, curl_off_t offset, int origin) {
        if (offset != 0 || origin != SEEK_SET) return CURL_SEEKFUNC_CANTSEEK;
        static_cast<Transfer*>(self)->sent_bytes_ = 0;
        return CURL_SEEKFUNC_OK;
    }

    long status() const {
        long code = 0;
        curl_easy_getinfo(easy_, CURLINFO_RESPONSE_CODE, &code);
        return code;
    }

    std::string header(const char* name) const {
        curl_header* found = nullptr;
        if (curl_easy_header(easy_, name, 0, CURLH_HEADER, -1, &found) != CURLHE_OK) return {};
        return found->value;
    }

    Error failure(CURLcode code, const S3Server& server) const {
        std::string detail =
            fmt::format("{}: {}", server.bucket_url,
                        reason_.front() != '\0' ? reason_.data() : curl_easy_strerror(code));
        // libcurl quotes a proxy's URL that it cannot use, with the password in it.
        if (const std::size_t quote = detail.find('\'');
            detail.find('@', quote) != std::string::npos)
            detail.replace(quote, std::string::npos, "the value of a proxy variable");
        if (code == CURLE_SSL_CACERT_BADFILE) {
            return make_error(ErrorCode::INVALID_CONFIG,
                              detail + "; object_store_ca_file must be a readable PEM file");
        }
        if (code == CURLE_PEER_FAILED_VERIFICATION) {
            detail +=
                "; the certificate must be valid for this host name, and signed by an authority in "
                "object_store_ca_file or, without that setting, by one of the system's";
        } else if (code == CURLE_SSL_CONNECT_ERROR) {
            detail += "; a server without TLS needs http:// in object_store_endpoint";
        }
        return make_error(ErrorCode::STORE_UNAVAILABLE, std::move(detail));
    }

    CURLM* multi_;
    CURL* easy_;
    const S3Request& request_;
    HeaderList headers_;
    S3Response response_;
    std::size_t sent_bytes_ = 0;
    CURLcode refused_option_ = CURLE_OK;
    std::array<char, CURL_ERROR_SIZE> reason_{};
};

}  // namespace

Result<void> initialize_http() {
    // A request's thread may still be inside OpenSSL when the process exits.
    OPENSSL_init_crypto(OPENSSL_INIT_NO_ATEXIT, nullptr);
    const CURLcode code = curl_global_init(CURL_GLOBAL_DEFAULT);
    if (code == CURLE_OK) return {};
    return make_error(ErrorCode::STORE_UNAVAILABLE,
                      fmt::format("cannot initialize libcurl: {}", curl_easy_strerror(code)));
}

Result<S3Response> send_request(const S3Server& server, const Credentials& credentials,
                                const S3Request& request, ByteVector buffer,
                                const Abandoned& abandoned) {
    thread_local Connection connection;
    if (connection.multi == nullptr || connection.easy == nullptr) {
        connection = Connection();
        return make_error(ErrorCode::STORE_UNAVAILABLE, "libcurl cannot create a handle");
    }
    return Transfer(connection, request, std::move(buffer)).run(server, credentials, abandoned);
}

}  // namespace mortar::store
