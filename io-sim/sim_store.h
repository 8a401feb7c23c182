// The simulated object store: a bucket that outlives the nodes, and each node's connection to it.
// Shape:     a request travels to the bucket, takes effect in one instant, and its response travels back. It takes effect even if
//            its caller has given up or died by then. Several worlds may share a bucket, as several clusters can.
// Owns:      a node owns its connection, and the connections share the bucket.
// Invariant: each connection has its own random stream, and a node without one draws nothing.
#pragma once

#include <functional>
#include <list>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "core/env/object_store.h"
#include "core/env/rng.h"

namespace mortar::sim {

class SimNode;

using ObjectBytes = std::shared_ptr<const ByteVector>;

struct StoreEvent {
    enum class Op : std::uint8_t { PUT, GET, REMOVE, LIST };
    // ANSWERED is the moment at which the call returns to a living caller, with or without an error.
    enum class Stage : std::uint8_t { SENT, EXECUTED, ANSWERED };
    Op op = Op::GET;
    Stage stage = Stage::SENT;
    SimNode* node = nullptr;
    std::string name;                       // of a LIST, the prefix
    ObjectBytes bytes = nullptr;            // of a PUT
    std::optional<Error> error = {};        // once it is answered
    std::optional<ObjectRange> range = {};  // of a GET
    bool is_garbled = false;                // a GET has returned other bytes than were put
    std::size_t intact_bytes = 0;           // that such a response begins with
};
const char* store_op_name(StoreEvent::Op op);

class SimBucket {
  public:
    struct Object {
        ObjectBytes written;
        ObjectBytes served;  // other bytes while it is corrupt, and null while it is lost
        bool is_intact() const { return served == written; }
    };
    enum class Corruption : std::uint8_t { LOST, FLIPPED, CUT_SHORT };
    using Observer = std::function<void(const StoreEvent&)>;

    const std::map<std::string, Object, std::less<>>& objects() const { return objects_; }
    // Null if nobody has put it, or it was removed.
    const Object* find(std::string_view name) const;
    // Also if it was removed since. Null if nobody has put it.
    ObjectBytes last_put(const std::string& name) const;
    void put(const std::string& name, const ObjectBytes& bytes);
    void remove(const std::string& name) { objects_.erase(name); }

    // The object must exist. It stays so until it is restored, replaced or removed.
    void corrupt(const std::string& name, Corruption corruption, Rng& rng);
    // An operator restores it, unless it was removed meanwhile.
    void restore(std::string_view name);

    // It then refuses every PUT, as with status 507.
    bool is_full = false;
    // As a retention policy does, with status 403.
    bool refuses_deletions = false;
    // Objects whose names begin with this are corrupted instead of lost. Empty for none.
    std::string never_lost;

    // It sees the requests of all connections. Null for none.
    Observer observer = nullptr;

  private:
    std::map<std::string, Object, std::less<>> objects_;
    std::map<std::string, ObjectBytes> last_puts_;
};

// Of one node's requests. Rates are per mille.
struct StoreFaults {
    std::uint64_t failed = 0;          // a server error, before or after the effect
    std::uint64_t throttled = 0;       // refused without an effect
    std::uint64_t lost_responses = 0;  // the caller waits until its deadline
    std::uint64_t garbled = 0;         // a GET returns a flipped bit
    std::uint64_t late = 0;  // the caller gets an error, and the effect comes seconds later
    Duration delay_max = {};
};

enum class StoreOutage : std::uint8_t { NONE, REFUSES, DENIES, HANGS };

// A request takes effect no later than this after it has arrived, or after the outage that held it.
inline constexpr Duration STORE_LATENESS_MAX = seconds(6);

// A GET as its sender has seen it, in true time.
struct PastGet {
    std::string name;
    std::uint64_t life = 0;  // of the sender
    MonoTime sent_at;
    MonoTime ended_at = NEVER;
    std::optional<ErrorCode> error = {};  // OBJECT_CORRUPT also if it was garbled
};
inline constexpr Duration GET_MEMORY = seconds(5);

class SimStore final : public ObjectStore {
  public:
    // latency: of a request and its response together, on average.
    SimStore(SimNode& node, std::shared_ptr<SimBucket> bucket, Duration latency);

    Result<void> put(Fiber& fiber, std::string_view name, ObjectBytes bytes,
                     MonoTime deadline) override;
    Result<ByteVector> get(Fiber& fiber, std::string_view name, std::optional<ObjectRange> range,
                           MonoTime deadline) override;
    Result<void> remove(Fiber& fiber, std::string_view name, MonoTime deadline) override;
    Result<ObjectPage> list(Fiber& fiber, std::string_view prefix, std::string_view after,
                            std::size_t count_max, MonoTime deadline) override;
    std::string location() const override { return "s3://simulated"; }

    const std::shared_ptr<SimBucket>& bucket() const { return bucket_; }
    // While it is astray, it reaches a bucket of the node's own, like a volume that is not shared. The shared bucket counts what is
    // put there as lost, until the operator corrects the slip and copies it over.
    void set_astray(bool is_astray);
    bool is_astray() const { return is_astray_; }
    // Its PUTs are denied, as with credentials that may only read.
    void set_read_only(bool is_read_only) { is_read_only_ = is_read_only; }
    StoreFaults& faults() { return faults_; }
    // At least those of the node's present life that run, or have ended within GET_MEMORY.
    const std::list<PastGet>& recent_gets() const { return recent_gets_; }
    StoreOutage outage() const { return outage_; }
    // The requests that hung go on when the outage ends.
    void set_outage(StoreOutage outage);

  private:
    struct Request;
    using Shared = std::shared_ptr<Request>;

    Result<void> call(Fiber& fiber, const Shared& request, MonoTime deadline);
    Result<void> await(Fiber& fiber, Request& request, MonoTime deadline);
    void arrive(const Shared& request);
    void execute(Request& request);
    void put_astray(const StoreEvent& event);
    SimBucket& reached() { return is_astray_ ? private_bucket_ : *bucket_; }
    void execute_later(const Shared& request);
    void answer(const Shared& request, std::optional<Error> error);
    void tell(Request& request, StoreEvent::Stage stage) const;
    Duration draw_way();

    SimNode& node_;
    std::shared_ptr<SimBucket> bucket_;
    SimBucket private_bucket_;
    bool is_astray_ = false;
    bool is_read_only_ = false;
    std::vector<std::string> strayed_;  // the objects that the shared bucket lacks for that reason
    Duration latency_;
    Rng rng_;
    StoreFaults faults_;
    StoreOutage outage_ = StoreOutage::NONE;
    std::vector<Shared> hanging_;
    std::list<PastGet> recent_gets_;
};

}  // namespace mortar::sim
