// tally: what a sweep makes of its seeds' reports: sums, failures by what failed and where, and whether it was too gentle.
// Shape:    failures of one kind have the same checker, promise and place: what was seen, its numbers left out.
// Source:   design 6 (results, rare events).
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "sim/run/run.h"

namespace mortar::sim {

struct FailureKind {
    static constexpr std::size_t SEEDS_KEPT = 5;

    int checker = 0;
    std::string promise;
    std::string seen;  // by the first seed
    std::uint64_t count = 0;
    std::vector<std::uint64_t> seeds;  // the first few
};

class Tally {
  public:
    // run: what all seeds have in common.
    Tally(const RunOptions& run, bool checks_determinism)
        : run_(run), checks_determinism_(checks_determinism) {}

    // Its kind when the seed failed, else nullptr; valid until the next call.
    const FailureKind* add(const RunReport& report);

    std::uint64_t seed_count() const { return acked_.size(); }
    std::uint64_t failure_count() const { return failure_count_; }
    std::uint64_t vacuous_count() const { return vacuous_count_; }
    // Seeds without a violation that acknowledged next to nothing (sim/base/load.h), the vacuous ones aside.
    std::uint64_t weak_count() const { return weak_count_; }
    std::uint64_t median_acked() const { return median(acked_); }
    std::uint64_t median_faults() const { return median(faults_); }
    int worst_exit_code() const { return worst_; }
    const std::vector<FailureKind>& failures() const { return failures_; }  // as they came
    struct Family {
        std::uint64_t fired = 0;
        std::uint64_t seeds = 0;
    };
    const std::map<std::string, Family>& families() const { return families_; }
    const std::map<int, std::uint64_t>& checks() const { return checks_; }
    // By name: the seeds that showed it.
    const std::map<std::string, std::uint64_t>& rare() const { return rare_; }

    // Why the seeds prove too little; of a handful only that one of them proves something.
    std::vector<std::string> too_gentle() const;
    // Rare events that such seeds must show, and none did.
    std::vector<std::string> rare_missing() const;
    bool expects(const struct RareEvent& event) const;
    bool has_single_brokers() const;

  private:
    static std::uint64_t median(std::vector<std::uint64_t> values);
    double percent(std::uint64_t count) const;
    bool has_clusters() const;
    std::vector<std::string> expected_families() const;

    RunOptions run_;
    bool checks_determinism_;
    std::vector<std::uint64_t> acked_;
    std::vector<std::uint64_t> faults_;
    std::uint64_t vacuous_count_ = 0;
    std::uint64_t weak_count_ = 0;
    std::uint64_t failure_count_ = 0;
    int worst_ = EXIT_CLEAN;
    std::map<std::string, Family> families_;
    std::map<int, std::uint64_t> checks_;
    std::map<std::string, std::uint64_t> rare_;
    std::vector<FailureKind> failures_;
    std::map<std::string, std::size_t> kind_index_;  // by checker, promise and place
};

// What was seen without what differs from seed to seed: numbers, and repetitions of one part.
std::string place_of(const std::string& seen);

}  // namespace mortar::sim
