// outbox: what waits to be sent on one connection, and the answers in the order of their requests.
// Shape:    Outbox is a queue of bytes for the connection's writer fiber: owned frames, and
//           borrowed values that an owner keeps alive (a large MSG value is never copied).
//           ReplyQueue keeps one slot a request; a slot answered out of turn waits until those
//           before it are answered. Reply is the right to answer one slot, once. LaterPushes is for what
//           names something that the client first learns from an answer.
// Owns:     Reply shares the queue: answering after the connection is gone does nothing.
// Suspends: nothing here; the writer waits on ready(), whoever must not overfill waits on
//           drained() until has_room().
// Source:   contract R1 (answers leave in arrival order; pushes may stand between answers, never
//           inside a frame), R2 (a request that takes too long is answered by the clock).
#pragma once

#include <algorithm>
#include <deque>
#include <functional>
#include <memory>
#include <vector>

#include "core/base/bytes.h"
#include "core/base/memory_account.h"
#include "core/base/result.h"
#include "core/fiber/event.h"
#include "core/wire/messages.h"

namespace mortar {

// What the outboxes of a node hold, over all its connections.
class OutboxBudget {
  public:
    static constexpr std::size_t BYTES_MAX = 512u << 20;
    // While the node holds too much, an outbox above this has no room; below it answers still flow.
    static constexpr std::size_t SHARE_BYTES = 64 * 1024;
    // A connection's unanswered requests beyond this count are extra: all connections share a limit for them.
    static constexpr std::size_t SHARE_REQUEST_COUNT = 1024;
    // About what the node holds for an unanswered ACK.
    static constexpr std::size_t REQUEST_BYTES = 256;

    explicit OutboxBudget(std::size_t bytes_max = BYTES_MAX, MemoryCharge charge = {})
        : bytes_max_(bytes_max), used_(std::move(charge)) {}
    OutboxBudget(const OutboxBudget&) = delete;
    OutboxBudget& operator=(const OutboxBudget&) = delete;

    void charge(std::size_t bytes) { used_.set(used_.bytes() + bytes); }
    void release(std::size_t bytes) {
        MORTAR_ASSERT(bytes <= used_.bytes());
        used_.set(used_.bytes() - bytes);
    }
    bool is_full() const { return used_.bytes() >= bytes_max_ || used_.room(bytes_max_) == 0; }
    std::size_t used_bytes() const { return used_.bytes(); }
    // Extra requests do not count as used, so they cannot hold back responses and messages.
    bool allows_extra_requests() const {
        return extra_request_count_ * REQUEST_BYTES < bytes_max_ / 4;
    }

  private:
    friend class ReplyQueue;

    std::size_t bytes_max_;
    MemoryCharge used_;
    std::size_t extra_request_count_ = 0;
};

class Outbox;

// For the simulator: sees each frame when the broker decides to send it, which can be long before the socket takes it.
class OutboxObserver {
  public:
    // Possibly out of turn.
    virtual void on_response(const Outbox& outbox, std::uint64_t slot, ByteSpan frame) = 0;
    // A MSG or a NOTICE. value is the end of the frame, if that is passed apart.
    virtual void on_push(const Outbox& outbox, ByteSpan frame, ByteSpan value) = 0;
    // The connection is closing, and no further response will be sent.
    virtual void on_detached(const Outbox& outbox) = 0;

  protected:
    ~OutboxObserver() = default;
};

class Outbox {
  public:
    explicit Outbox(OutboxBudget* budget = nullptr) : budget_(budget) {}
    ~Outbox();
    Outbox(const Outbox&) = delete;
    Outbox& operator=(const Outbox&) = delete;

    // What is smaller is copied behind the part before it: one more part in a gather write costs
    // more than the copy.
    static constexpr std::size_t COPY_BYTES_MAX = 1024;
    // A part that small frames are gathered in is closed at this size.
    static constexpr std::size_t GATHER_BYTES_MAX = 64 * 1024;

    // One or more whole frames.
    void push(ByteVector frames);
    // The same, copied.
    void append(ByteSpan frames);
    // A frame in two parts: head (owned) and value (borrowed from owner).
    void push(ByteVector head, ByteSpan value, std::shared_ptr<const void> owner);
    // The same with a third part, which is copied.
    void push(ByteVector head, ByteSpan value, std::shared_ptr<const void> owner, ByteSpan trailer);
    // No more pushes are taken; the writer sends what is queued, then closes the connection.
    void finish();
    bool is_finished() const { return finished_; }
    bool is_empty() const { return parts_.empty(); }
    // Queued and not yet written to the socket (parts handed to the writer count until
    // done_writing).
    std::size_t size_bytes() const { return size_bytes_; }
    // Of all that was ever queued: where it ends, and up to where the socket has taken it.
    std::uint64_t end_place() const { return written_bytes_ + size_bytes_; }
    std::uint64_t written_place() const { return written_bytes_; }
    // Whoever may wait pushes only while there is: at most bytes_max here, less while the node holds
    // too much in all.
    bool has_room(std::size_t bytes_max) const {
        if (budget_ != nullptr && budget_->is_full())
            bytes_max = std::min(bytes_max, OutboxBudget::SHARE_BYTES);
        return size_bytes_ < bytes_max;
    }

    struct Part {
        ByteVector owned;
        ByteSpan borrowed;
        std::shared_ptr<const void> owner;
        bool ends_frame = true;  // false: the rest of its last frame is in the next part
        ByteSpan view() const { return owner != nullptr ? borrowed : ByteSpan(owned); }
    };
    // Hands all queued parts to the writer; they count in size_bytes until done_writing.
    std::vector<Part> take();
    void done_writing(std::size_t bytes);

    Event& ready() { return ready_; }
    Event& drained() { return drained_; }

    // Since the last reset, a response has told the client that this node does not lead. Clients then close the connection.
    bool has_redirected() const { return has_redirected_; }
    void reset_redirected() { has_redirected_ = false; }

    // The observer must outlive the outbox.
    void set_observer(OutboxObserver* observer) { observer_ = observer; }

  private:
    friend class Reply;
    friend class ReplyQueue;
    // As push and append, unseen by the observer.
    void queue(ByteVector frames);
    void queue_copy(ByteSpan frames);
    bool gather(ByteSpan bytes, bool ends_frame);
    void count(std::size_t bytes);

    OutboxBudget* budget_;
    OutboxObserver* observer_ = nullptr;
    std::vector<Part> parts_;
    std::size_t size_bytes_ = 0;
    std::uint64_t written_bytes_ = 0;
    bool finished_ = false;
    bool has_redirected_ = false;
    Event ready_;
    Event drained_;
};

class ReplyQueue;

// Pushes that must not overtake one answer: they leave right behind it while it waits for its turn, at
// once afterwards. Used only once it is answered.
class LaterPushes {
  public:
    LaterPushes() = default;
    LaterPushes(std::shared_ptr<ReplyQueue> queue, std::uint64_t slot)
        : queue_(std::move(queue)), slot_(slot) {}
    void push(ByteSpan frames) const;

  private:
    std::shared_ptr<ReplyQueue> queue_;
    std::uint64_t slot_ = 0;
};

// Move-only. Exactly one of ok and error is called; dropping it unanswered is allowed only when the
// node stops, or when nobody awaits it.
class Reply {
  public:
    Reply() = default;
    Reply(std::shared_ptr<ReplyQueue> queue, std::uint64_t slot, wire::Op op);
    Reply(Reply&& other) noexcept = default;
    Reply& operator=(Reply&& other) noexcept = default;

    wire::Op op() const { return op_; }
    bool is_pending() const { return queue_ != nullptr; }
    // False once the connection is gone or the clock has answered: then ok and error do nothing,
    // and what was made for this client alone is to be taken back.
    bool is_awaited() const;
    std::uint64_t slot() const { return slot_; }
    LaterPushes later_pushes() const { return {queue_, slot_}; }
    // result: the encoded result bytes of the OK. A large one becomes BACKPRESSURE while the node holds too much.
    void ok(ByteSpan result = {});
    // The result of the request's own kind.
    void ok(const wire::DeclareResult& result);
    void ok(const wire::PubResult& result);
    void ok(const wire::SubResult& result);
    void ok(const wire::CreditResult& result);
    // The detail of a registered code is the text for the client: it names the fix (contract S6).
    // Local codes never leave the node: they are sent as INTERNAL and their detail goes to
    // on_internal_error.
    void error(const Error& error);

  private:
    template <class T>
    void ok_result(const T& result);

    std::shared_ptr<ReplyQueue> queue_;
    std::uint64_t slot_ = 0;
    wire::Op op_{};
};

class ReplyQueue : public std::enable_shared_from_this<ReplyQueue> {
  public:
    using OnInternalError = std::function<void(wire::Op, const Error&)>;
    explicit ReplyQueue(Outbox& outbox, OnInternalError on_internal_error = {})
        : outbox_(&outbox), on_internal_error_(std::move(on_internal_error)) {}

    // The next slot in arrival order. request_bytes count against the connection's bound until
    // answered.
    Reply open(wire::Op op, std::size_t request_bytes);
    std::size_t unanswered_count() const { return slots_.size(); }
    std::size_t unanswered_bytes() const { return unanswered_bytes_; }
    bool is_awaited(std::uint64_t slot) const;
    // The clock answers for a handler that takes too long; nothing when that has answered.
    void expire(std::uint64_t slot, wire::Op op, const Error& error);
    // Notified when a slot was answered and left the queue.
    Event& answered() { return answered_; }
    // An answer that closes the connection was given: nothing that arrives afterwards is executed.
    // The outbox is finished once the turn of that answer has come.
    bool is_closing() const { return closing_; }
    // The connection is gone: later answers are dropped.
    void detach();

  private:
    friend class Reply;
    friend class LaterPushes;
    struct Slot {
        ByteVector frame;  // empty = not answered yet
        bool closes = false;
        std::size_t request_bytes = 0;
        std::size_t charged_bytes = 0;  // of a large frame that waits for its turn
    };
    // frame: what scratch_ holds.
    void answer(std::uint64_t slot, bool closes);
    void push_behind(std::uint64_t slot, ByteSpan frames);
    void release_charge(Slot& slot);
    // Tells the budget that slots_ is about to get this size.
    void count_requests(std::size_t new_count);
    void leave(bool closes);

    Outbox* outbox_;
    OnInternalError on_internal_error_;
    std::deque<Slot> slots_;
    std::uint64_t first_slot_ = 0;
    std::size_t unanswered_bytes_ = 0;
    bool closing_ = false;
    ByteVector
        scratch_;  // each answer is encoded here, so that one in its turn costs no allocation
    Event answered_;
};

}  // namespace mortar
