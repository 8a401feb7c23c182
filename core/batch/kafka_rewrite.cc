#include "core/batch/kafka_rewrite.h"

#include <algorithm>

#include "core/base/varint.h"
#include "core/batch/kafka_cursor.h"

namespace mortar::kafka {
namespace {

class BatchRewriter {
  public:
    BatchRewriter(CodecPool& pool, const BatchView& batch, const Rewrite& rewrite, ByteVector& into)
        : pool_(pool), cursor_(batch, &pool), rewrite_(rewrite), into_(into), head_(batch) {
        head_.compression = rewrite.compression;
        head_.max_timestamp = -1;
        head_.count = 0;
    }

    Result<bool> run(Yielder& yielder) {
        into_.resize(start_ + STORED_HEAD_BYTES);
        if (head_.compression != Compression::NONE) {
            compressor_ = pool_.take_compressor(head_.compression);
            compressor_->start(rewrite_.level, into_, rewrite_.window_bytes);
        }
        while (MORTAR_TRY(cursor_.next(yielder))) {
            if (cursor_.offset_delta() < rewrite_.first_offset_delta) continue;
            if (rewrite_.kept != nullptr) {
                if (!(*rewrite_.kept)[cursor_.index()]) continue;
                head_.last_offset_delta = cursor_.offset_delta();
            }
            if (!MORTAR_TRY(copy_message(yielder))) return false;
        }
        if (compressor_ != nullptr) {
            compressor_->finish();
            // The pool would keep a large window for good.
            if (rewrite_.window_bytes == 0)
                pool_.give_back(head_.compression, std::move(compressor_));
        }
        seal_batch(MutableByteSpan(into_).subspan(start_), head_);
        return fits();
    }

  private:
    Result<bool> copy_message(Yielder& yielder) {
        const std::uint64_t time_delta = to_zigzag(
            static_cast<std::int64_t>(static_cast<std::uint64_t>(cursor_.timestamp_unix_ms()) -
                                      static_cast<std::uint64_t>(head_.first_timestamp)));
        const std::uint64_t offset_delta =
            to_zigzag(rewrite_.renumbers ? head_.count : cursor_.offset_delta());
        const std::size_t length =
            1 + varint_bytes(time_delta) + varint_bytes(offset_delta) + cursor_.body_bytes();
        if (length > INT32_MAX) return false;
        ++head_.count;
        head_.max_timestamp = std::max(head_.max_timestamp, cursor_.timestamp_unix_ms());

        std::array<std::byte, 1 + 3 * VARINT_BYTES_MAX> fields{};
        std::byte* at = store_varint(fields.data(), to_zigzag(static_cast<std::int64_t>(length)));
        *at++ = std::byte{0};  // attributes
        ByteSpan piece(fields.data(), store_varint(store_varint(at, time_delta), offset_delta));
        while (!piece.empty()) {
            MORTAR_TRY(write(yielder, piece));
            if (!fits()) return false;
            piece = MORTAR_TRY(cursor_.read_piece(yielder));
        }
        return true;
    }

    Result<void> write(Yielder& yielder, ByteSpan bytes) {
        if (compressor_ != nullptr) return compressor_->write(yielder, bytes);
        ByteWriter(into_).bytes(bytes);
        return yielder.on_work(bytes.size());
    }

    bool fits() const { return into_.size() - start_ <= rewrite_.bytes_max; }

    CodecPool& pool_;
    BatchCursor cursor_;
    const Rewrite& rewrite_;
    ByteVector& into_;
    std::size_t start_ = into_.size();
    BatchHead head_;
    std::unique_ptr<Compressor> compressor_;
};

}  // namespace

Result<bool> rewrite_batch(Yielder& yielder, CodecPool& pool, const BatchView& batch,
                           const Rewrite& rewrite, ByteVector& into) {
    const std::size_t size_before = into.size();
    Result<bool> fits = BatchRewriter(pool, batch, rewrite, into).run(yielder);
    if (!fits.ok() || !*fits) into.resize(size_before);
    return fits;
}

}  // namespace mortar::kafka
