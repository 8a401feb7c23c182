#include "tools/cli/dlq_scan.h"

#include <algorithm>

#include "core/fiber/deadline.h"

namespace mortar::cli {
namespace {

class DirectScan {
  public:
    DirectScan(Session& session, client::Link& link, const DeadLetters& arguments, LetterScan& scan)
        : session_(session),
          link_(link),
          names_(arguments),
          timeout_(arguments.timeout),
          scan_(scan) {}

    // False if it takes a member of the group.
    Result<bool> run(Fiber& fiber) {
        const MonoTime late = deadline_after(session_.env.clock, timeout_);
        if (!MORTAR_TRY(find_cursors(fiber))) return false;
        MORTAR_TRY(read_to_end(fiber));
        // A dead letter is written shortly after its message was rejected.
        if (!is_stopped()) pause_until(fiber, session_, late);
        if (!is_stopped()) MORTAR_TRY(read_to_end(fiber));
        return true;
    }

  private:
    bool is_stopped() const { return scan_.may_be_more || session_.is_interrupted; }

    Result<bool> find_cursors(Fiber& fiber) {
        const auto group = client::describe_group(fiber, session_.query(link_), names_.group);
        if (group.is(ErrorCode::UNKNOWN_GROUP)) return true;
        if (!group.ok()) return group.error();
        if (group->topic != names_.topic)
            return make_error(ErrorCode::GROUP_EXISTS_MISMATCH, "the group reads " + group->topic);
        for (const wire::CursorDescription& cursor : group->partitions) {
            if (cursor.lag != cursor.last_seq.value + 1 - cursor.next_seq.value) return false;
            next_.push_back(cursor.next_seq);
        }
        return true;
    }

    Result<void> read_to_end(Fiber& fiber) {
        const wire::TopicDescription topic =
            MORTAR_TRY(client::describe_topic(fiber, session_.query(link_), names_.topic));
        next_.resize(topic.partitions.size());
        for (std::size_t i = 0; i < next_.size() && !is_stopped(); ++i) {
            const PartitionIndex partition(static_cast<std::uint16_t>(i));
            const wire::PartitionDescription& range = topic.partitions[i];
            Sequence first = std::max(next_[i], range.first_seq);
            if (const std::optional<wire::Position>& wanted = scan_.wanted) {
                if (wanted->partition != partition || wanted->sequence < first) continue;
                first = wanted->sequence;
            }
            // Reading an unavailable partition gives its error, instead of an incomplete list.
            if (first <= range.last_seq || !range.is_available)
                MORTAR_TRY(read_partition(fiber, partition, first));
        }
        return {};
    }

    Result<void> read_partition(Fiber& fiber, PartitionIndex partition, Sequence first) {
        client::Reader reader = MORTAR_TRY(
            client::Reader::open(fiber, session_.query(link_), names_.topic,
                                 {wire::Origin::SEQUENCE, first.value, partition}, false));
        while (!reader.is_at_end() && !is_stopped()) {
            for (client::Message& message :
                 MORTAR_TRY(reader.read(fiber, session_.query(link_), LOOK_UP_EVERY))) {
                next_[partition.value] = message.sequence.next();
                scan_.may_be_more = !scan_.visit(MORTAR_TRY(decode_letter(std::move(message))));
                if (scan_.may_be_more) break;
            }
        }
        return {};
    }

    Session& session_;
    client::Link& link_;
    LetterNames names_;
    Duration timeout_;
    LetterScan& scan_;
    std::vector<Sequence> next_;  // by partition
};

Result<bool> scan_directly(Fiber& fiber, Session& session, client::Link& link,
                           const DeadLetters& arguments, LetterScan& scan) {
    const auto groups = client::list(fiber, session.query(link), wire::Subject::GROUP);
    if (groups.is(ErrorCode::UPGRADE_REQUIRED)) return false;
    if (!groups.ok()) return groups.error();
    for (const wire::ListEntry& group : *groups)
        scan.group_names[GroupId(group.id)] = group.name;
    return DirectScan(session, link, arguments, scan).run(fiber);
}

Result<void> read_window(Fiber& fiber, LetterMember& member, LetterScan& scan) {
    std::size_t count = 0;
    std::size_t bytes = 0;
    while (std::optional<Letter> letter = MORTAR_TRY(member.next(fiber, [] { return false; }))) {
        ++count;
        bytes += letter->message.key.size() + letter->message.value.size();
        scan.may_be_more = !scan.visit(std::move(*letter));
        if (scan.may_be_more) return {};
    }
    scan.may_be_more =
        count >= LETTER_WINDOW_COUNT ||
        bytes + wire::MAX_KEY_LEN + wire::MAX_MSG_VALUE_LEN > client::WINDOW_BYTES_MAX;
    return {};
}

int scan_as_member(Fiber& fiber, Session& session, const DeadLetters& arguments, LetterScan& scan) {
    LetterMember member(session, arguments, client::WINDOW_BYTES_MAX);
    const int exit_code = member.start(fiber);
    const Result<void> read =
        exit_code == EXIT_DONE ? read_window(fiber, member, scan) : Result<void>();
    member.stop(fiber);
    return read.ok() ? exit_code : report_letters(read.error(), LetterNames(arguments));
}

}  // namespace

int scan_open_letters(Fiber& fiber, Session& session, const DeadLetters& arguments,
                      LetterScan& scan) {
    if (const Result<void> caught = catch_interrupt(session); !caught.ok())
        return report(caught.error());
    client::Link link(session.env, session.link_options());
    ConnectionNotes notes(session, link);
    link.start();
    notes.start();
    int exit_code = wait_connected(fiber, session, link, session.is_interrupted);
    const Result<bool> is_done =
        exit_code == EXIT_DONE ? scan_directly(fiber, session, link, arguments, scan) : true;
    notes.stop(fiber);
    link.close(fiber);
    if (!is_done.ok()) return report_letters(is_done.error(), LetterNames(arguments));
    if (!*is_done) exit_code = scan_as_member(fiber, session, arguments, scan);
    scan.may_be_more = scan.may_be_more || session.is_interrupted;
    return exit_code;
}

}  // namespace mortar::cli
