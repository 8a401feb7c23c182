#include "io-sim/sim_store.h"

#include <algorithm>
#include <utility>

#include "core/base/assert.h"
#include "io-sim/node.h"

namespace mortar::sim {
namespace {

void flip_object_bit(ByteVector& bytes, Rng& rng) {
    if (bytes.empty()) return;
    const std::size_t at = rng.below(bytes.size());
    bytes[at] ^= std::byte{1} << rng.below(8);
}

Error store_error(ErrorCode code, const StoreEvent& event, std::string_view reason) {
    return make_error(
        code, std::string(store_op_name(event.op)) + " " + event.name + ": " + std::string(reason));
}

}  // namespace

const char* store_op_name(StoreEvent::Op op) {
    constexpr const char* NAMES[] = {"PUT", "GET", "DELETE", "LIST"};
    return NAMES[static_cast<std::size_t>(op)];
}

const SimBucket::Object* SimBucket::find(std::string_view name) const {
    const auto found = objects_.find(name);
    return found == objects_.end() ? nullptr : &found->second;
}

ObjectBytes SimBucket::last_put(const std::string& name) const {
    const auto found = last_puts_.find(name);
    return found == last_puts_.end() ? nullptr : found->second;
}

void SimBucket::put(const std::string& name, const ObjectBytes& bytes) {
    objects_[name] = {bytes, bytes};
    last_puts_[name] = bytes;
}

void SimBucket::corrupt(const std::string& name, Corruption corruption, Rng& rng) {
    Object& object = objects_.at(name);
    ByteVector bytes = *object.written;
    if (corruption == Corruption::LOST && !never_lost.empty() && name.starts_with(never_lost))
        corruption = Corruption::FLIPPED;
    if (corruption == Corruption::FLIPPED) flip_object_bit(bytes, rng);
    if (corruption == Corruption::CUT_SHORT) bytes.resize(rng.below(bytes.size()));
    object.served = corruption == Corruption::LOST ? nullptr : std::make_shared<ByteVector>(bytes);
}

void SimBucket::restore(std::string_view name) {
    const auto found = objects_.find(name);
    if (found != objects_.end()) found->second.served = found->second.written;
}

struct SimStore::Request {
    Request(StoreEvent::Op op, std::string_view name) {
        event.op = op;
        event.name = name;
    }

    StoreEvent event;
    std::string after = {};
    std::size_t count_max = 0;

    std::uint64_t life = 0;   // of the sender
    Fiber* waiter = nullptr;  // null once the call has ended
    bool is_answered = false;
    std::optional<Error> error = {};
    ByteVector bytes = {};
    ObjectPage page = {};

    bool changes_bucket() const {
        return event.op == StoreEvent::Op::PUT || event.op == StoreEvent::Op::REMOVE;
    }
    void read(const SimBucket& bucket);
    void list(const SimBucket& bucket, std::size_t count);
};

void SimStore::Request::read(const SimBucket& bucket) {
    const std::optional<ObjectRange> range = event.range;
    const SimBucket::Object* object = bucket.find(event.name);
    if (object == nullptr || object->served == nullptr) {
        error = store_error(ErrorCode::OBJECT_MISSING, event, "NoSuchKey");
        return;
    }
    const ByteSpan served(*object->served);
    const ObjectRange part = range.value_or(ObjectRange{0, served.size()});
    if (part.offset + part.size_bytes > served.size()) {
        error = store_error(ErrorCode::OBJECT_CORRUPT, event, "it ends before the range");
        return;
    }
    const ByteSpan found = served.subspan(part.offset, part.size_bytes);
    bytes.assign(found.begin(), found.end());
    const ByteSpan written(*object->written);
    event.is_garbled =
        !object->is_intact() &&
        !std::ranges::equal(found, range ? written.subspan(part.offset, found.size()) : written);
}

void SimStore::Request::list(const SimBucket& bucket, std::size_t count) {
    const auto& objects = bucket.objects();
    auto at = after < event.name ? objects.lower_bound(event.name) : objects.upper_bound(after);
    for (; at != objects.end() && at->first.starts_with(event.name); ++at) {
        if (at->second.served == nullptr) continue;
        page.has_more = page.objects.size() == count;
        if (page.has_more) return;
        page.objects.push_back({at->first, at->second.served->size()});
    }
}

SimStore::SimStore(SimNode& node, std::shared_ptr<SimBucket> bucket, Duration latency)
    : node_(node),
      bucket_(std::move(bucket)),
      latency_(latency),
      rng_(node.world().stream("store", node.name())) {}

Result<void> SimStore::put(Fiber& fiber, std::string_view name, ObjectBytes bytes,
                           MonoTime deadline) {
    const auto request = std::make_shared<Request>(StoreEvent::Op::PUT, name);
    request->event.bytes = std::move(bytes);
    return call(fiber, request, deadline);
}

Result<ByteVector> SimStore::get(Fiber& fiber, std::string_view name,
                                 std::optional<ObjectRange> range, MonoTime deadline) {
    MORTAR_ASSERT(!range || range->size_bytes > 0);
    const auto request = std::make_shared<Request>(StoreEvent::Op::GET, name);
    request->event.range = range;
    const MonoTime now = node_.world().now();
    while (!recent_gets_.empty() && (recent_gets_.front().life != node_.life() ||
                                     recent_gets_.front().ended_at < now - GET_MEMORY))
        recent_gets_.pop_front();
    PastGet& past = recent_gets_.emplace_back(std::string(name), node_.life(), now);
    const Result<void> done = call(fiber, request, deadline);
    past.ended_at = node_.world().now();
    if (request->event.is_garbled) past.error = ErrorCode::OBJECT_CORRUPT;
    if (!done.ok()) past.error = done.error().code;
    MORTAR_TRY(done);
    return std::move(request->bytes);
}

Result<void> SimStore::remove(Fiber& fiber, std::string_view name, MonoTime deadline) {
    return call(fiber, std::make_shared<Request>(StoreEvent::Op::REMOVE, name), deadline);
}

Result<ObjectPage> SimStore::list(Fiber& fiber, std::string_view prefix, std::string_view after,
                                  std::size_t count_max, MonoTime deadline) {
    MORTAR_ASSERT(count_max > 0);
    const auto request = std::make_shared<Request>(StoreEvent::Op::LIST, prefix);
    request->after = after;
    request->count_max = count_max;
    MORTAR_TRY(call(fiber, request, deadline));
    return std::move(request->page);
}

void SimStore::set_outage(StoreOutage outage) {
    outage_ = outage;
    if (outage == StoreOutage::HANGS) return;
    for (const Shared& request : std::exchange(hanging_, {}))
        node_.world().after(draw_way(), [this, request] { arrive(request); });
}

void SimStore::set_astray(bool is_astray) {
    is_astray_ = is_astray;
    if (is_astray) return;
    private_bucket_ = {};
    for (const std::string& name : std::exchange(strayed_, {}))
        bucket_->restore(name);
}

void SimStore::put_astray(const StoreEvent& event) {
    private_bucket_.put(event.name, event.bytes);
    if (bucket_->find(event.name) != nullptr) return;
    bucket_->put(event.name, event.bytes);
    bucket_->corrupt(event.name, SimBucket::Corruption::LOST, rng_);
    strayed_.push_back(event.name);
}

Result<void> SimStore::call(Fiber& fiber, const Shared& request, MonoTime deadline) {
    node_.world().trace(stream_seed(0, store_op_name(request->event.op), request->event.name));
    request->event.node = &node_;
    request->life = node_.life();
    tell(*request, StoreEvent::Stage::SENT);
    node_.world().after(draw_way(), [this, request] { arrive(request); });
    Result<void> done = await(fiber, *request, deadline);
    if (!done.ok()) request->event.error = done.error();
    tell(*request, StoreEvent::Stage::ANSWERED);
    return done;
}

Result<void> SimStore::await(Fiber& fiber, Request& request, MonoTime deadline) {
    // A kill unwinds the fiber.
    struct Waiting {
        Request& request;
        ~Waiting() { request.waiter = nullptr; }
    } const waiting{request};
    request.waiter = &fiber;
    while (!request.is_answered) {
        const WakeReason reason = node_.scheduler().park(fiber, deadline, CancelMode::ALLOWED);
        if (reason == WakeReason::CANCELLED) return make_error(ErrorCode::CANCELLED);
        if (reason == WakeReason::DEADLINE && !request.is_answered)
            return store_error(ErrorCode::STORE_UNAVAILABLE, request.event, "no response in time");
    }
    return request.error ? Result<void>(*request.error) : Result<void>();
}

void SimStore::arrive(const Shared& request) {
    const auto fail = [&](const char* reason, ErrorCode code = ErrorCode::STORE_UNAVAILABLE) {
        answer(request, store_error(code, request->event, reason));
    };
    if (outage_ == StoreOutage::HANGS) return hanging_.push_back(request);
    if (outage_ == StoreOutage::REFUSES) return fail("connection refused");
    if (outage_ == StoreOutage::DENIES)
        return fail("403 ExpiredToken", ErrorCode::PERMISSION_DENIED);
    if (request->event.op == StoreEvent::Op::PUT && is_read_only_)
        return fail("403 AccessDenied", ErrorCode::PERMISSION_DENIED);
    if (request->event.op == StoreEvent::Op::PUT && reached().is_full)
        return fail("507 InsufficientStorage");
    if (request->event.op == StoreEvent::Op::REMOVE && reached().refuses_deletions)
        return fail("403 RetentionPolicyNotMet", ErrorCode::PERMISSION_DENIED);
    if (rng_.chance_per_mille(faults_.throttled)) return fail("503 SlowDown");
    if (request->changes_bucket() && request->waiter == nullptr && rng_.one_in(2))
        return execute_later(request);
    if (request->changes_bucket() && rng_.chance_per_mille(faults_.late)) {
        execute_later(request);
        return fail("connection reset");
    }
    const bool fails = rng_.chance_per_mille(faults_.failed);
    if (!fails || rng_.one_in(2)) execute(*request);
    if (fails) return fail("500 InternalError");
    if (!rng_.chance_per_mille(faults_.lost_responses)) answer(request, request->error);
}

void SimStore::execute_later(const Shared& request) {
    node_.world().after(microseconds(rng_.between(0, STORE_LATENESS_MAX.to_us())),
                        [this, request] { execute(*request); });
}

void SimStore::execute(Request& request) {
    StoreEvent& event = request.event;
    // The observer still sees what the request replaces or removes.
    tell(request, StoreEvent::Stage::EXECUTED);
    switch (event.op) {
        case StoreEvent::Op::PUT:
            MORTAR_SOMETIMES(!node_.alive() || node_.life() != request.life,
                             "store: a PUT completes after its sender has died");
            return is_astray_ ? put_astray(event) : bucket_->put(event.name, event.bytes);
        case StoreEvent::Op::REMOVE:
            return reached().remove(event.name);
        case StoreEvent::Op::LIST:
            // A server may return fewer names than it was asked for.
            request.list(reached(), rng_.one_in(2)
                                        ? request.count_max
                                        : std::min(request.count_max, 1 + rng_.below(8)));
            MORTAR_SOMETIMES(request.page.has_more, "store: a listing has a further page");
            return;
        case StoreEvent::Op::GET:
            request.read(reached());
            if (request.error) return;
            if (rng_.chance_per_mille(faults_.garbled)) {
                flip_object_bit(request.bytes, rng_);
                event.is_garbled = true;
            }
            if (!event.is_garbled) return;
            const ByteSpan written = ByteSpan(*reached().find(event.name)->written)
                                         .subspan(event.range ? event.range->offset : 0);
            event.intact_bytes = static_cast<std::size_t>(
                std::ranges::mismatch(request.bytes, written).in1 - request.bytes.begin());
    }
}

void SimStore::answer(const Shared& request, std::optional<Error> error) {
    request->error = std::move(error);
    node_.world().after(draw_way(), [this, request] {
        request->is_answered = true;
        if (request->waiter != nullptr) node_.scheduler().wake(*request->waiter);
    });
}

void SimStore::tell(Request& request, StoreEvent::Stage stage) const {
    request.event.stage = stage;
    const WorkScope unmetered(nullptr);
    if (bucket_->observer) bucket_->observer(request.event);
}

Duration SimStore::draw_way() {
    const Duration usual =
        microseconds(rng_.between(latency_.to_us() / 4, latency_.to_us() * 3 / 4));
    return usual + microseconds(rng_.between(0, faults_.delay_max.to_us()));
}

}  // namespace mortar::sim
