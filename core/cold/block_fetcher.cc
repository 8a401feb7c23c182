#include "core/cold/block_fetcher.h"

#include "core/env/object_store.h"
#include "core/fiber/deadline.h"

namespace mortar {
namespace {

constexpr std::uint32_t BAD_RESPONSE_COUNT_MAX = 3;
constexpr std::uint32_t RUNNING_GET_COUNT_MIN = 4;
// A GET that takes more than this part of request_timeout counts as slow.
constexpr std::int64_t SLOW_GET_DIVISOR = 4;
// From so many on, the store counts as down, and a GET starts only every backoff_min.
constexpr std::uint32_t OUTAGE_FAILURE_COUNT = 8;
// One reader may wait for this part of the cache. More would be displaced before it is read.
constexpr std::uint64_t AWAITED_SHARE_DIVISOR = 8;

}  // namespace

Result<BlockFetcher::Pending> BlockFetcher::demand(const BlockRef& ref, Sequence sequence,
                                                   StoreWait& wait) {
    const std::shared_ptr<StoreWait::State>& waiter = wait.state();
    cache_.on_missed(waiter);
    const auto found = requests_.find(ref);
    if (found == requests_.end() && waiter->awaited_bytes > 0 &&
        waiter->awaited_bytes + ref.memory_bytes() > options_.cache_bytes / AWAITED_SHARE_DIVISOR)
        return Pending{env_.clock.now()};
    const Shared request = found == requests_.end() ? add(ref) : found->second;
    if (request->state == Request::State::UNREADABLE) return *request->pending.last_failure;
    request->asked_at = env_.clock.now();
    if (!std::exchange(request->is_awaited, true)) {
        ++awaited_count_;
        ++miss_count_;
        request->demand.position = sequence;
        request->pending.since = request->asked_at;
        if (request->state == Request::State::QUEUED) awaited_.push_back(request);
        changed_.notify_all();
    }
    request->demand.position = std::min(request->demand.position, sequence);
    if (wait.purpose() == StoreWait::Purpose::LOOK_UP) request->demand.is_looked_up = true;
    add_waiter(*request, waiter);
    return request->pending;
}

void BlockFetcher::fetch_ahead(const BlockRef& ref, std::uint32_t window) {
    if (BlockCache::Slot* cached = cache_.find(ref)) {
        cached->demand.window = window;
    } else if (const auto found = requests_.find(ref); found != requests_.end()) {
        found->second->demand.window = window;
    } else if (failures_in_a_row_ < OUTAGE_FAILURE_COUNT) {
        ahead_.push_back(add(ref));
        ahead_.back()->demand.window = window;
        changed_.notify_all();
    }
}

bool BlockFetcher::is_faulty(const BlockRef& ref) const {
    const auto found = requests_.find(ref);
    return found != requests_.end() && found->second->state == Request::State::UNREADABLE;
}

MonoTime BlockFetcher::awaited_since(const BlockRef& ref) const {
    const auto found = requests_.find(ref);
    return found != requests_.end() && found->second->is_awaited ? found->second->pending.since
                                                                 : NEVER;
}

BlockFetcher::Shared BlockFetcher::add(const BlockRef& ref) {
    Shared request = std::make_shared<Request>(Request{ref, ++last_number_});
    request->asked_at = env_.clock.now();
    requests_.emplace(ref, request);
    return request;
}

void BlockFetcher::add_waiter(Request& request, const std::shared_ptr<StoreWait::State>& waiter) {
    // A block that fails must not keep its readers from their other ones.
    const std::uint64_t bytes = request.failure_count > 0 ? 0 : request.ref.memory_bytes();
    if (!waiter->awaited.try_emplace(request.number, bytes).second) return;
    waiter->awaited_bytes += bytes;
    request.waiters.push_back(waiter);
}

void BlockFetcher::tell_waiters(Request& request, bool is_final) {
    for (const std::weak_ptr<StoreWait::State>& each : std::vector(request.waiters)) {
        const std::shared_ptr<StoreWait::State> waiter = each.lock();
        if (waiter == nullptr) continue;
        waiter->awaited_bytes -= std::exchange(waiter->awaited.at(request.number), 0);
        if (is_final) waiter->awaited.erase(request.number);
        waiter->has_news = true;
        waiter->news.notify_all();
        if (waiter->on_news) waiter->on_news();
    }
    if (is_final) request.waiters.clear();
}

void BlockFetcher::end(Request& request) {
    request.state = Request::State::ENDED;
    if (std::exchange(request.is_awaited, false)) --awaited_count_;
    tell_waiters(request, true);
    requests_.erase(request.ref);
}

void BlockFetcher::run(Fiber& fiber) {
    MonoTime sweep_at = NEVER;
    while (true) {
        const MonoTime now = env_.clock.now();
        if (now >= sweep_at) {
            sweep_at = NEVER;
            cache_.expire();
            drop_abandoned();
        }
        wake_resting();
        MonoTime wake_at = start_requests();
        if (!requests_.empty() || !cache_.is_empty())
            sweep_at = std::min(sweep_at, now + options_.reader_idle / 4);
        if (!resting_.empty()) wake_at = std::min(wake_at, resting_.begin()->first);
        if (changed_.wait(fiber, std::min(wake_at, sweep_at)).is(ErrorCode::CANCELLED)) break;
    }
    getters_.cancel_and_join(fiber);
}

void BlockFetcher::wake_resting() {
    while (!resting_.empty() && resting_.begin()->first <= env_.clock.now()) {
        const Shared request = std::move(resting_.extract(resting_.begin()).mapped());
        if (request->state == Request::State::UNREADABLE) end(*request);
        if (request->state != Request::State::RESTING) continue;
        request->state = Request::State::QUEUED;
        awaited_.push_back(request);
    }
}

void BlockFetcher::drop_abandoned() {
    const MonoTime now = env_.clock.now();
    for (auto next = requests_.begin(); next != requests_.end();) {
        const Shared request = next++->second;
        std::erase_if(request->waiters, [](const auto& each) { return each.expired(); });
        const bool is_idle =
            request->state == Request::State::QUEUED || request->state == Request::State::RESTING;
        // A waiter that still needs the block asks again when it is told.
        if (is_idle && now - request->asked_at >= options_.reader_idle &&
            (request->waiters.empty() || request->failure_count > 0))
            end(*request);
    }
    for (std::deque<Shared>* queue : {&awaited_, &ahead_})
        std::erase_if(*queue,
                      [](const Shared& each) { return each->state != Request::State::QUEUED; });
}

MonoTime BlockFetcher::start_requests() {
    for (; !awaited_.empty(); awaited_.pop_front()) {
        if (awaited_.front()->state != Request::State::QUEUED) continue;
        if (running_count_ >= running_max_) return NEVER;
        if (env_.clock.now() < may_start_at_) return may_start_at_;
        // Readers free memory without telling.
        if (!try_start(awaited_.front(), BlockCache::Urgency::AWAITED))
            return deadline_after(env_.clock, options_.reader_grace / 16);
    }
    // A quarter of the requests is kept for readers that wait.
    for (; !ahead_.empty() && running_count_ < running_max_ - running_max_ / 4;
         ahead_.pop_front()) {
        const Shared& request = ahead_.front();
        if (request->state != Request::State::QUEUED || request->is_awaited) continue;
        if (!try_start(request, BlockCache::Urgency::AHEAD)) end(*request);
    }
    return NEVER;
}

bool BlockFetcher::try_start(const Shared& request, BlockCache::Urgency urgency) {
    if (!env_.scheduler.has_room(1) ||
        !cache_.reserve(request->ref.memory_bytes(), urgency, awaited_count_))
        return false;
    std::vector<Shared> run{request};
    for (Shared next; (next = find_next(*run.back())) != nullptr &&
                      cache_.reserve(next->ref.memory_bytes(), BlockCache::Urgency::AHEAD, 0);)
        run.push_back(next);
    for (const Shared& each : run)
        each->state = Request::State::RUNNING;
    ++running_count_;
    if (failures_in_a_row_ >= OUTAGE_FAILURE_COUNT)
        may_start_at_ = deadline_after(env_.clock, options_.backoff_min);
    getters_.spawn("cold.get", [this, run = std::move(run)](Fiber& fiber) { get(fiber, run); });
    return true;
}

// After a failure a block is fetched alone, so that the error is its own. So it is on a slow link.
BlockFetcher::Shared BlockFetcher::find_next(const Request& request) const {
    const BlockRef next{request.ref.object, request.ref.index + 1};
    if (request.failure_count > 0 || failures_in_a_row_ > 0 ||
        running_max_ <= RUNNING_GET_COUNT_MIN || next.index == next.object->blocks.size() ||
        next.entry().offset / GET_SPAN_BYTES != request.ref.entry().offset / GET_SPAN_BYTES)
        return nullptr;
    const auto found = requests_.find(next);
    if (found == requests_.end()) return nullptr;
    const Shared& other = found->second;
    return other->state == Request::State::QUEUED && !other->is_awaited ? other : nullptr;
}

void BlockFetcher::get(Fiber& fiber, const std::vector<Shared>& run) {
    const BlockEntry& last = run.back()->ref.entry();
    const std::uint64_t offset = run.front()->ref.entry().offset;
    const ObjectRange range{offset, last.offset + last.size_bytes - offset};
    const MonoTime sent_at = env_.clock.now();
    Result<ByteVector> response =
        env_.objects->get(fiber, run.front()->ref.object->name, range,
                          deadline_after(env_.clock, options_.request_timeout));
    --running_count_;
    note_response(response, env_.clock.now() - sent_at);
    for (const Shared& request : run) {
        const BlockEntry& block = request->ref.entry();
        cache_.release(request->ref.memory_bytes());
        if (response.is(ErrorCode::CANCELLED)) {
            end(*request);
        } else if (!response.ok()) {
            on_failed(request, response.error());
        } else if (run.size() == 1) {
            on_received(request, std::move(*response));
        } else {
            ByteReader reader(*response);
            reader.bytes(block.offset - offset);
            const ByteSpan bytes = reader.bytes(block.size_bytes);
            on_received(request, {bytes.begin(), bytes.end()});
        }
    }
    changed_.notify_all();
}

// On a slow link the requests share the bandwidth, and too many would all time out.
void BlockFetcher::note_response(const Result<ByteVector>& response, Duration taken) {
    const bool has_failed = !response.ok() && !is_object_fault(response.error());
    MORTAR_SOMETIMES(has_failed && !response.is(ErrorCode::CANCELLED), "cold: a request fails");
    failures_in_a_row_ = has_failed ? failures_in_a_row_ + 1 : 0;
    const std::uint32_t wanted =
        has_failed || taken > options_.request_timeout / SLOW_GET_DIVISOR
            ? std::max(running_max_ - running_max_ / 4, RUNNING_GET_COUNT_MIN)
            : running_max_ + 1;
    running_max_ = std::min(wanted, options_.request_count_max);
}

void BlockFetcher::on_received(const Shared& request, ByteVector bytes) {
    const BlockRef& ref = request->ref;
    Result<ColdBlock> block = ColdBlock::decode(*ref.object, ref.index, std::move(bytes));
    if (!block.ok()) return on_failed(request, std::move(block).error());
    const auto waiter_count =
        std::ranges::count_if(request->waiters, [](const auto& each) { return !each.expired(); });
    if (request->is_awaited)
        request->demand.reader_count = std::max(static_cast<std::uint32_t>(waiter_count), 1U);
    request->demand.expected_readers.assign(request->waiters.begin(), request->waiters.end());
    cache_.insert(ref, *std::move(block), request->demand);
    end(*request);
}

void BlockFetcher::on_failed(const Shared& request, Error error) {
    const bool is_fault = is_object_fault(error);
    MORTAR_SOMETIMES(is_fault, "cold: a response is missing or corrupt");
    if (is_fault) ++request->fault_count;
    if (!request->is_awaited) return end(*request);
    request->pending.last_failure = std::move(error);
    if (is_fault && request->fault_count >= BAD_RESPONSE_COUNT_MAX) {
        request->state = Request::State::UNREADABLE;
        request->is_awaited = false;
        --awaited_count_;
        resting_.emplace(deadline_after(env_.clock, options_.fault_memory), request);
        return tell_waiters(*request, true);
    }
    const std::uint32_t doublings = std::min(request->failure_count++, 16U);
    request->state = Request::State::RESTING;
    const Duration pause = std::min(options_.backoff_min * (1 << doublings), options_.backoff_max);
    resting_.emplace(deadline_after(env_.clock, pause), request);
    if (doublings == 0) tell_waiters(*request, false);
}

}  // namespace mortar
