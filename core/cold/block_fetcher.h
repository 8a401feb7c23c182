// BlockFetcher brings blocks from the object store into the BlockCache, with one GET for all who ask for a block.
// Shape:     blocks that readers wait for go first, in the order of their first request. A GET takes along the blocks
//            behind it that are wanted ahead. One that fails is repeated with a growing pause for as long as somebody asks, and
//            fewer run at once. A block counts as missing or corrupt only after several such responses.
// Owns:      its fibers, which `run` starts and ends.
// Errors:    demand: OBJECT_MISSING or OBJECT_CORRUPT, for fault_memory.
// Suspends:  run.
// Invariant: a GET runs only with memory reserved for its blocks.
#pragma once

#include <deque>

#include "core/cold/block_cache.h"
#include "core/cold/store_wait.h"
#include "core/env/env.h"
#include "core/fiber/group.h"

namespace mortar {

// The blocks of one GET begin within such an aligned part of their object. A store works harder for many small ranges.
inline constexpr std::uint64_t GET_SPAN_BYTES = 8U << 20;

class BlockFetcher {
  public:
    struct Pending {
        MonoTime since;
        std::optional<Error> last_failure = {};
    };

    BlockFetcher(Env& env, const ColdOptions& options, BlockCache& cache)
        : env_(env),
          options_(options),
          cache_(cache),
          running_max_(options.request_count_max),
          getters_(env.scheduler) {}

    // Until it is cancelled.
    void run(Fiber& fiber);

    // Of a sequence that the cache lacks. `wait` gets news. If that awaits much already, no further block is requested for it.
    Result<Pending> demand(const BlockRef& ref, Sequence sequence, StoreWait& wait);
    // It is dropped if memory is short or the GET fails.
    void fetch_ahead(const BlockRef& ref, std::uint32_t window);
    bool is_faulty(const BlockRef& ref) const;
    // NEVER if no reader waits for it.
    MonoTime awaited_since(const BlockRef& ref) const;
    // The blocks that readers wait for.
    std::size_t awaited_count() const { return awaited_count_; }
    std::uint64_t miss_count() const { return miss_count_; }

  private:
    struct Request {
        enum class State : std::uint8_t { QUEUED, RUNNING, RESTING, UNREADABLE, ENDED };

        BlockRef ref;
        std::uint64_t number = 0;
        State state = State::QUEUED;
        BlockDemand demand = {};
        bool is_awaited = false;
        Pending pending = {};
        MonoTime asked_at = {};
        std::uint32_t failure_count = 0;
        std::uint32_t fault_count = 0;
        std::vector<std::weak_ptr<StoreWait::State>> waiters = {};
    };
    using Shared = std::shared_ptr<Request>;

    Shared add(const BlockRef& ref);
    void add_waiter(Request& request, const std::shared_ptr<StoreWait::State>& waiter);
    static void tell_waiters(Request& request, bool is_final);
    void end(Request& request);

    // Returns when it should look again.
    MonoTime start_requests();
    bool try_start(const Shared& request, BlockCache::Urgency urgency);
    // Null unless the next block may share the request's GET.
    Shared find_next(const Request& request) const;
    // Of adjacent blocks.
    void get(Fiber& fiber, const std::vector<Shared>& run);
    void note_response(const Result<ByteVector>& response, Duration taken);
    void on_received(const Shared& request, ByteVector bytes);
    void on_failed(const Shared& request, Error error);
    void wake_resting();
    void drop_abandoned();

    Env& env_;
    const ColdOptions& options_;
    BlockCache& cache_;
    std::map<BlockRef, Shared> requests_;
    // These two also hold requests that are no longer queued.
    std::deque<Shared> awaited_;
    std::deque<Shared> ahead_;
    std::multimap<MonoTime, Shared> resting_;  // and the unreadable ones
    std::uint64_t last_number_ = 0;
    std::size_t awaited_count_ = 0;
    std::uint64_t miss_count_ = 0;
    std::uint32_t running_count_ = 0;
    std::uint32_t running_max_;
    std::uint32_t failures_in_a_row_ = 0;
    MonoTime may_start_at_;
    Event changed_;
    Group getters_;
};

}  // namespace mortar
