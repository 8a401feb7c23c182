// mortarmq-dump: any of our files as text, checksums verified.
// Shape:  one dumper a magic (DUMPERS); files without a magic are known by their suffix. A dumper prints what it reads, says what
//         is wrong with the word DAMAGE in the line, and answers whether all was sound.
// Use:    a new format adds its row here and keeps its parsing in core.
// Source: contract 1 (exit 0 sound, 1 damage, 2 arguments, 3 unreadable) and 7.
#include <algorithm>
#include <cstdio>
#include <iostream>
#include <optional>
#include <string>
#include <vector>

#include "core/base/hash.h"
#include "core/ledger/ledger_event.h"
#include "core/log/checkpoint.h"
#include "core/log/index.h"
#include "core/log/segment.h"
#include "core/meta/metadata_dump.h"
#include "core/meta/metadata_format.h"
#include "core/partition/producer_window.h"
#include "core/replica/promise.h"
#include "core/wire/envelope.h"
#include "tools/common/program.h"

namespace {

using namespace mortar;

constexpr int EXIT_SOUND = 0;
constexpr int EXIT_DAMAGE = 1;
constexpr int EXIT_ARGUMENTS = 2;
constexpr int EXIT_UNREADABLE = 3;

struct Dumped {
    bool sound = true;
    bool readable = true;  // false: a version that this program does not know
};

// More than the largest segment that a configuration can ask for; an endless file must not fill the memory.
constexpr std::size_t FILE_BYTES_MAX = std::size_t{2} << 30;
bool g_print_values = false;  // --values

constexpr std::string_view HELP = R"(usage: mortarmq-dump [--values] FILE...

Prints MortarMQ files as text and verifies their checksums. It never modifies a file. The files of a
running broker may end in a partly written batch.

  FILE        topics/T/P/:  N.seg segment, N.idx sparse index, checkpoint.mqc, producers.mqp
              metadata/:    log-N.mml metadata log, mmms-N-E.bin snapshot, durable.mmd
              replica/:     state
              T is a topic_id and P a partition. The dump of metadata/ maps names to ids, and
              `mortarmq topics create NAME` prints the topic_id of NAME. T = 65535 is the delivery
              ledger, which records what groups have received and settled
  --values    also print message values, as text if they are printable ASCII and otherwise as
              hex:...; for dead letters and replays, original= is the value first published
  --help      print this help
  --version   print the version

examples:
  mortarmq-dump data/topics/1/0/00000000000000000001.seg
  mortarmq-dump data/topics/1/0/*.seg | grep -c '^record'
  mortarmq-dump --values data/topics/1/0/*.seg | grep 'value=.*apple'
  mortarmq-dump data/topics/2/0/*.seg | grep death=       the origin of each dead letter
  mortarmq-dump data/metadata/* | grep -i topic          topic names and ids
  mortarmq-dump data/topics/65535/*/*.seg | grep ' ack '   acknowledgements of all groups
  mortarmq-dump $(find data/topics data/metadata data/replica -type f) | grep DAMAGE

exit status: 0 intact, 1 corruption found, 2 invalid arguments, 3 a read or the output failed
)";

Result<ByteVector> read_whole(const std::string& path) {
    const std::string text = MORTAR_TRY(read_text_file(path, FILE_BYTES_MAX));
    const ByteSpan bytes = as_byte_span(text);
    return ByteVector(bytes.begin(), bytes.end());
}

// Text if all of it stands between first and ~, and nobody can take it for hex.
std::string printable(ByteSpan bytes, char first = '!') {
    const std::string_view text = as_string_view(bytes);
    const auto fits = [first](char c) { return c >= first && c <= '~'; };
    if (text.starts_with("hex:") || !std::ranges::all_of(text, fits)) return "hex:" + to_hex(bytes);
    return std::string(text);
}

std::string_view kind_name(RecordKind kind) {
    switch (kind) {
        case RecordKind::CLIENT:
            return "client";
        case RecordKind::DEAD_LETTER:
            return "dead_letter";
        case RecordKind::REPLAY:
            return "replay";
        case RecordKind::LEDGER:
            return "ledger";
    }
    return "unknown";
}

void print_cursor(ByteSpan bytes) {
    ByteReader reader(bytes);
    const Result<Cursor> cursor = Cursor::decode(reader);
    if (!cursor.ok()) {
        std::cout << " DAMAGE: " << cursor.error().to_string();
        return;
    }
    std::cout << " ack_floor=" << cursor->settled().ack_floor().value
              << " settled_above_floor=" << cursor->settled().count_above_floor()
              << " next_first=" << cursor->next_first().value
              << " acknowledged=" << cursor->counts().acknowledged
              << " dead=" << cursor->counts().dead << " parked=" << cursor->counts().parked;
}

// False when they are damaged.
bool print_ledger_events(ByteSpan value) {
    const Result<void> read = read_ledger_events(value, [](const LedgerEvent& event) {
        std::cout << "event " << ledger_event_name(event.type)
                  << " group_id=" << event.key.group_id.value
                  << " partition=" << event.key.partition.value;
        if (event.type == LedgerEventType::CURSOR) {
            print_cursor(event.cursor);
        } else {
            std::cout << " sequence=" << event.first.value;
        }
        if (event.count > 1) std::cout << " to=" << event.first.plus(event.count - 1).value;
        if (event.type == LedgerEventType::DELIVER) std::cout << " deliveries=" << event.number;
        if (event.type == LedgerEventType::FAIL) std::cout << " failures=" << event.number;
        if (event.mark == UnsettledMark::BACKING_OFF) std::cout << " backing_off";
        if (event.mark == UnsettledMark::DYING) std::cout << " dying";
        std::cout << "\n";
        return Result<void>();
    });
    if (!read.ok()) std::cout << "DAMAGE " << read.error().to_string() << "\n";
    return read.ok();
}

// Of a dead letter and a replay: where it died, the oldest death first. False when there is no envelope.
bool print_envelope(const Record& record) {
    const Result<wire::Envelope> envelope = wire::decode_envelope(record.value);
    if (!envelope.ok()) {
        std::cout << " DAMAGE: " << envelope.error().detail;
        return false;
    }
    for (const wire::Hop& hop : envelope->hops) {
        std::cout << " death=" << hop.topic_id.value << "/" << hop.partition.value << "/"
                  << hop.sequence.value << ",group_id=" << hop.group_id.value
                  << ",failures=" << hop.failures
                  << ",first_failure_unix_ms=" << hop.first_failure_unix_ms
                  << ",last_failure_unix_ms=" << hop.last_failure_unix_ms << ","
                  << wire::death_reason_name(hop.reason);
    }
    std::cout << " original_bytes=" << envelope->original.size();
    if (g_print_values) std::cout << " original=" << printable(envelope->original, ' ');
    return true;
}

// False when what it holds is damaged.
bool print_record(const Record& record, std::size_t file_offset, bool first_of_batch) {
    std::cout << "record offset=" << file_offset << " bytes=" << record_bytes(record)
              << " sequence=" << record.sequence.value << " kind=" << kind_name(record.kind)
              << " producer_id=" << record.producer_id.value
              << " producer_seq=" << record.producer_seq.value
              << " timestamp_unix_ms=" << record.timestamp_unix_ms
              << " leader_epoch=" << record.leader_epoch.value << " key=" << printable(record.key)
              << " value_bytes=" << record.value.size() << (first_of_batch ? " batch" : "");
    bool sound = true;
    if (record.kind == RecordKind::DEAD_LETTER || record.kind == RecordKind::REPLAY) {
        sound = print_envelope(record);
    } else if (g_print_values) {
        std::cout << " value=" << printable(record.value, ' ');
    }
    std::cout << "\n";
    if (record.kind == RecordKind::LEDGER) sound = print_ledger_events(record.value);
    return sound;
}

// The next offset where a whole record stands, or the end.
std::size_t find_record(ByteSpan bytes, std::size_t from) {
    while (from < bytes.size()) {
        const ByteSpan rest = bytes.subspan(from);
        if (looks_like_record(rest) && parse_record(rest).ok()) break;
        ++from;
    }
    return from;
}

Dumped dump_segment(ByteSpan bytes, const std::string& path) {
    const Result<bool> head = check_segment_head(bytes, path);
    if (!head.ok()) {
        std::cerr << head.error().to_string() << "\n";
        return {false, false};
    }
    Dumped dumped{*head, true};
    std::cout << "segment format_version=1 header_version=1 file_bytes=" << bytes.size()
              << (*head ? "" : " DAMAGE: no head") << "\n";
    std::uint64_t record_count = 0;
    std::optional<Sequence> last;
    std::size_t at = SEGMENT_HEAD_BYTES;
    while (at < bytes.size()) {
        std::size_t place = at;
        const ByteSpan length = bytes.subspan(place);
        if (length.size() >= RECORD_LEN_FIELD_BYTES && load_be<std::uint32_t>(length.data()) == 0) {
            place = static_cast<std::size_t>(place_after_zero(place));
        }
        if (place < bytes.size()) {
            const Result<Record> record = parse_record(bytes.subspan(place));
            if (record.ok()) {
                dumped.sound =
                    print_record(*record, place, starts_batch(place, SEGMENT_HEAD_BYTES)) &&
                    dumped.sound;
                if (last && record->sequence != last->next()) {
                    std::cout << "DAMAGE offset=" << place << " sequence " << last->next().value
                              << " expected\n";
                    dumped.sound = false;
                }
                last = record->sequence;
                ++record_count;
                at = place + record_bytes(*record);
                continue;
            }
        }
        // No record here: the end if only zeros follow.
        std::size_t used = at;
        while (used < bytes.size() && bytes[used] == std::byte{0})
            ++used;
        if (used == bytes.size()) break;
        const std::size_t next = find_record(bytes, at + 1);
        std::cout << "DAMAGE offset=" << at << " no valid record before offset " << next
                  << (next == bytes.size() ? " (the end: damage or an unfinished write)" : "")
                  << "\n";
        dumped.sound = false;
        at = next;
    }
    std::cout << "end records=" << record_count;
    if (last) std::cout << " last_sequence=" << last->value;
    std::cout << " records_end=" << std::min(at, bytes.size()) << "\n";
    return dumped;
}

Dumped dump_checkpoint(ByteSpan bytes, const std::string& path) {
    const Result<Checkpoint> checkpoint = decode_checkpoint(bytes, path);
    if (!checkpoint.ok()) {
        std::cout << "checkpoint DAMAGE: " << checkpoint.error().to_string() << "\n";
        return {false, !checkpoint.is(ErrorCode::UNSUPPORTED_FORMAT)};
    }
    std::cout << "checkpoint version=" << int{CHECKPOINT_VERSION}
              << " next_sequence=" << checkpoint->next_sequence.value
              << " durable_offset=" << checkpoint->durable_offset << "\n";
    return {};
}

// Each entry is compared with the record that it names, when the segment lies beside the index.
Dumped dump_index(ByteSpan bytes, const std::string& path) {
    const SparseIndex index = SparseIndex::decode(bytes);
    Dumped dumped{!index.entries().empty() || bytes.empty(), true};
    std::cout << "index entries=" << index.entries().size()
              << (dumped.sound ? "" : " DAMAGE: not a list of ascending entries") << "\n";
    const auto segment =
        read_whole(path.substr(0, path.size() - std::string_view(".idx").size()) + ".seg");
    for (const IndexEntry& entry : index.entries()) {
        std::cout << "entry sequence=" << entry.sequence.value
                  << " timestamp_unix_ms=" << entry.timestamp_unix_ms
                  << " offset=" << entry.file_offset << " bytes=" << entry.record_bytes;
        if (segment.ok()) {
            const bool inside = entry.file_offset < segment->size();
            const Result<Record> record =
                parse_record(inside ? ByteSpan(*segment).subspan(entry.file_offset) : ByteSpan());
            const bool fits = record.ok() && record->sequence == entry.sequence &&
                              record->timestamp_unix_ms == entry.timestamp_unix_ms &&
                              record_bytes(*record) == entry.record_bytes;
            if (!fits) std::cout << " DAMAGE: no such record in the segment";
            dumped.sound = dumped.sound && fits;
        }
        std::cout << "\n";
    }
    return dumped;
}

// What a parser of a whole file says of a bad one.
Dumped bad_file(std::string_view kind, const Error& error, const std::string& path) {
    std::cout << kind << " DAMAGE: " << path << ": " << error.to_string() << "\n";
    return {false, error.code != ErrorCode::UNSUPPORTED_FORMAT};
}

Dumped dump_windows(ByteSpan bytes, const std::string& path) {
    const Result<ProducerWindows::Decoded> decoded = ProducerWindows::decode(bytes, path);
    if (!decoded.ok()) return bad_file("producers", decoded.error(), path);
    std::cout << "producers version=" << int{PRODUCER_WINDOWS_VERSION}
              << " through_sequence=" << decoded->through.value
              << " count=" << decoded->windows.producer_count() << "\n";
    decoded->windows.for_each_run([](const ProducerWindows::RunView& run) {
        std::cout << "run producer_id=" << run.producer_id.value
                  << " producer_seq=" << run.first_seq.value
                  << " sequence=" << run.first_sequence.value << " count=" << run.count << "\n";
    });
    return {};
}

Dumped dump_metadata(std::string_view kind, const Result<void>& version,
                     bool (*dump)(ByteSpan, const std::string&, const DumpLine&), ByteSpan bytes,
                     const std::string& path) {
    if (version.is(ErrorCode::UNSUPPORTED_FORMAT)) return bad_file(kind, version.error(), path);
    const bool sound =
        dump(bytes, path, [](const std::string& line) { std::cout << line << "\n"; });
    std::cout << "end " << kind << (sound ? "" : " DAMAGE: see the lines above") << "\n";
    return {sound, true};
}
Dumped dump_meta_log(ByteSpan bytes, const std::string& path) {
    return dump_metadata("metadata log", check_metadata_log_head(bytes, path), dump_metadata_log,
                         bytes, path);
}
Dumped dump_meta_snapshot(ByteSpan bytes, const std::string& path) {
    const Result<Catalog> catalog = parse_metadata_snapshot(bytes, path);
    return dump_metadata("metadata snapshot",
                         catalog.ok() ? Result<void>() : Result<void>(catalog.error()),
                         dump_metadata_snapshot, bytes, path);
}

Dumped dump_meta_durable(ByteSpan bytes, const std::string& path) {
    const Result<MutationId> through = parse_metadata_durable(bytes, path);
    if (!through.ok()) return bad_file("metadata durable mark", through.error(), path);
    std::cout << "metadata durable mark version="
              << std::to_integer<int>(bytes[METADATA_DURABLE_MAGIC.size()])
              << " mutation_id=" << through->value << "\n";
    return {};
}

Dumped dump_promise(ByteSpan bytes, const std::string& path) {
    const Result<Promise> promise = decode_promise(bytes);
    if (!promise.ok()) return bad_file("replica state", promise.error(), path);
    std::cout << "replica state version=" << std::to_integer<int>(bytes[PROMISE_MAGIC.size()])
              << " node_id=" << promise->node_id.value
              << " cluster_id=" << to_hex(promise->cluster_id)
              << " promised_epoch=" << promise->promised_epoch.value
              << " promised_to=" << promise->promised_to.value
              << " installed_epoch=" << promise->installed_epoch.value
              << " member_count=" << promise->member_count << "\n";
    for (const LogMark& mark : promise->marks) {
        std::cout << "mark topic_id=" << mark.log.topic_id.value
                  << " partition=" << mark.log.partition.value
                  << " uncertain=" << (mark.is_uncertain ? "yes" : "no")
                  << " faulty_from=" << mark.faulty_from.value << "\n";
    }
    return {};
}

struct Dumper {
    std::string_view magic;  // at the front of the file; empty: by suffix
    std::string_view suffix;
    Dumped (*dump)(ByteSpan bytes, const std::string& path);
};
constexpr Dumper DUMPERS[] = {
    {SEGMENT_MAGIC, ".seg", dump_segment},
    {CHECKPOINT_MAGIC, "checkpoint.mqc", dump_checkpoint},
    {PRODUCER_WINDOWS_MAGIC, ".mqp", dump_windows},
    {METADATA_LOG_MAGIC, ".mml", dump_meta_log},
    {METADATA_SNAPSHOT_MAGIC, ".bin", dump_meta_snapshot},
    {METADATA_DURABLE_MAGIC, METADATA_DURABLE_NAME, dump_meta_durable},
    {PROMISE_MAGIC, "replica/state", dump_promise},
    {"", ".idx", dump_index},
};

const Dumper* find_dumper(ByteSpan bytes, const std::string& path) {
    for (const Dumper& dumper : DUMPERS) {
        if (!dumper.magic.empty() && as_string_view(bytes).starts_with(dumper.magic))
            return &dumper;
    }
    for (const Dumper& dumper : DUMPERS) {
        if (path.ends_with(dumper.suffix)) return &dumper;
    }
    return nullptr;
}

int dump_file(const std::string& path) {
    const Result<ByteVector> bytes = read_whole(path);
    if (!bytes.ok()) {
        std::cerr << "mortarmq-dump: " << bytes.error().detail << "\n";
        return EXIT_UNREADABLE;
    }
    if (const auto through = parse_commit_marker_name(path.substr(path.rfind('/') + 1))) {
        std::cout << "# " << path << "\nmetadata commit marker mutation_id=" << through->value
                  << "\n";
        return EXIT_SOUND;
    }
    const Dumper* dumper = find_dumper(*bytes, path);
    if (dumper == nullptr) {
        std::cerr << "mortarmq-dump: " << path
                  << ": neither its first bytes nor its name are of a MortarMQ file\n";
        return EXIT_UNREADABLE;
    }
    std::cout << "# " << path << "\n";
    const Dumped dumped = dumper->dump(*bytes, path);
    if (!dumped.readable) return EXIT_UNREADABLE;
    return dumped.sound ? EXIT_SOUND : EXIT_DAMAGE;
}

int run(const std::vector<std::string>& words) {
    std::vector<std::string> paths;
    for (const std::string& word : words) {
        if (word == "--values") {
            g_print_values = true;
            continue;
        }
        if (word == "--help" || word == "-h") {
            std::cout << HELP;
            return EXIT_SOUND;
        }
        if (word == "--version") {
            std::cout << "mortarmq-dump " << MORTAR_VERSION << "\n";
            return EXIT_SOUND;
        }
        if (word.starts_with("-")) {
            std::cerr << "mortarmq-dump: unknown option " << word << "; see --help\n";
            return EXIT_ARGUMENTS;
        }
        paths.push_back(word);
    }
    if (paths.empty()) {
        std::cerr << HELP;
        return EXIT_ARGUMENTS;
    }
    int worst = EXIT_SOUND;
    for (const std::string& path : paths)
        worst = std::max(worst, dump_file(path));
    return worst;
}

}  // namespace

int main(int argument_count, char** arguments) {
    open_standard_files();
    const int exit_code = run(std::vector<std::string>(arguments + 1, arguments + argument_count));
    std::cout.flush();
    return finish_output("mortarmq-dump", exit_code, EXIT_UNREADABLE);
}
