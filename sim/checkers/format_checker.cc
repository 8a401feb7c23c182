// 46: a broker writes a record with a span only after its directory durably says storage format 4.
// An older release would open any other directory, and take that record for corruption.
#include <fmt/format.h>

#include "io-sim/sim_disk.h"
#include "sim/checkers/disk_checkers.h"

namespace mortar::sim {
namespace {

bool allows_spans(const SimDisk& disk) {
    constexpr std::string_view FIRST_LINE = "mortarmq identity 4";
    const ByteVector line = disk.durable_read_part("identity", 0, FIRST_LINE.size());
    return as_string_view(line) >= FIRST_LINE &&
           as_string_view(line).starts_with("mortarmq identity ");
}

class FormatFirst final : public DiskChecker {
  public:
    explicit FormatFirst(Violations& violations) : DiskChecker(46, violations) {}

    void on_disk(BrokerNode& broker, const DiskOperation& done) override {
        if (done.op == DiskOp::LOCK) converted_.erase(broker.index());
        if (done.op != DiskOp::WRITE || converted_.contains(broker.index())) return;
        std::string path(done.path);
        if (path.find(".seg") == std::string::npos && path.find(".jnl") == std::string::npos)
            return;
        const SimDisk& disk = broker.node().disk();
        if (allows_spans(disk)) {
            converted_.insert(broker.index());
            return add_checks(1);
        }
        // An open file keeps the temporary name under which it was created.
        if (path.ends_with(".tmp") && disk.cached_stamp(path) == 0) path.resize(path.rfind('.'));
        judge(find_spanning_records(disk.cached_read_part(path, done.file_offset, done.bytes))
                  .empty(),
              "only a directory in storage format 4 holds a record with a span",
              [&] { return Seen{fmt::format("{} writes one to {}", broker.name(), path)}; });
    }

  private:
    std::set<std::size_t> converted_;  // brokers, in their current lives
};

}  // namespace

std::unique_ptr<DiskChecker> make_format_checker(Violations& violations) {
    return std::make_unique<FormatFirst>(violations);
}

}  // namespace mortar::sim
