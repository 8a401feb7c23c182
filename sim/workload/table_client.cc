#include "sim/workload/table_client.h"

#include <fmt/format.h>

#include "sim/image/kafka_batch.h"

namespace mortar::sim {

TableClient::TableClient(SimNode& node, const client::ClientEnv& env, Rng& rng, Options options)
    : env_(env),
      rng_(rng),
      options_(std::move(options)),
      link_(env_, options_.link),
      producer_(env_, options_.link, {.delivery_timeout = options_.patience}),
      route_(rng, options_.link.addresses.size()),
      kafka_(node, rng),
      fetcher_(node, rng, {options_.link.addresses.size(), options_.has_racks}),
      kafka_sequences_(options_.partition_count),
      histories_(options_.partition_count) {}

Result<void> TableClient::create(Fiber& fiber) {
    link_.start();
    producer_.start();
    const client::TopicInfo created = MORTAR_TRY(
        client::create_topic(fiber, env_, link_, TOPIC, partition_count(), context().deadline));
    topic_id_ = created.topic_id;
    if (options_.has_kafka) MORTAR_TRY(configure(fiber, {}));
    return publish(fiber, {{"", "table: first"}, draw_write(), {"", "table: third"}});
}

Result<void> TableClient::configure(Fiber& fiber, const TopicSettings& settings) {
    TopicSettings all = settings;
    // Its Kafka producer writes each key to any partition.
    if (options_.has_kafka) all[SETTING_PARTITIONER] = ANY_PARTITIONER;
    return client::configure(fiber, env_, link_, TOPIC, std::nullopt, all, context().deadline);
}

void TableClient::close(Fiber& fiber) {
    kafka_.close();
    producer_.close(fiber);
    link_.close(fiber);
}

// Some keys are written seldom, so that their messages outlast many passes. All have a long common prefix.
TableWrite TableClient::draw_write() {
    TableWrite write{fmt::format("{:k>20}", rng_.below(1 + rng_.below(options_.key_count)))};
    if (rng_.one_in(5)) return write;
    write.value = rng_.one_in(10) ? std::string()
                                  : fmt::format("table:{:.<{}}", ++value_count_,
                                                rng_.below(options_.value_bytes_max));
    return write;
}

Result<void> TableClient::write(Fiber& fiber, std::uint64_t count) {
    std::vector<TableWrite> writes;
    while (writes.size() < count)
        writes.push_back(draw_write());
    return options_.has_kafka && rng_.one_in(2) ? produce(fiber, writes) : publish(fiber, writes);
}

Result<void> TableClient::publish(Fiber& fiber, const std::vector<TableWrite>& writes) {
    for (const TableWrite& write : writes) {
        client::Outgoing message{write.key, write.value.value_or("")};
        message.is_tombstone = !write.value;
        if (rng_.one_in(4)) message.headers.push_back({"row", std::to_string(++value_count_)});
        const auto on_result = [this, write](const Result<client::Published>& result) {
            if (result.ok()) {
                histories_.at(result->partition.value).add(result->sequence.value, write);
            } else if (published_.ok()) {
                published_ = result.error();
            }
        };
        MORTAR_TRY(producer_.send_async(fiber, TOPIC, std::move(message), on_result));
    }
    MORTAR_TRY(producer_.flush(fiber));
    return published_;
}

Result<void> TableClient::produce(Fiber& fiber, const std::vector<TableWrite>& writes) {
    const auto init = [&]() -> Result<kafka_wire::Code> {
        const auto given = MORTAR_TRY(kafka_.call(
            fiber, kafka_wire::InitProducerIdRequest{.transaction_timeout_ms = INT32_MAX}));
        kafka_producer_id_ = given.producer_id;
        return given.code;
    };
    if (kafka_producer_id_ < 0) MORTAR_TRY(ask_kafka(fiber, init));
    const auto partition = static_cast<std::uint16_t>(rng_.below(partition_count()));
    const bool has_zstd =
        kafka_.version_of(kafka_wire::api::PRODUCE) >= kafka_wire::PRODUCE_VERSION_OF_ZSTD;
    kafka_wire::Batch batch{kafka_producer_id_, 0, kafka_sequences_[partition]};
    batch.codec = static_cast<kafka_wire::Codec>(rng_.between(0, has_zstd ? 4 : 3));
    for (const TableWrite& write : writes) {
        const auto now_unix_ms = static_cast<std::int64_t>(env_.clock.wall_unix_ms());
        batch.records.push_back({write.key, write.value, now_unix_ms - rng_.between(0, 5'000)});
        if (rng_.one_in(4)) batch.records.back().headers.emplace_back("row", write.value);
        ++kafka_sequences_[partition];
    }
    kafka_wire::ProduceRequest request{.acks = -1, .timeout_ms = 3'000};
    kafka_wire::add_partition(request.topics, TOPIC, {partition, kafka_wire::encode_batch(batch)});
    return ask_kafka(fiber, [&]() -> Result<kafka_wire::Code> {
        const auto stored = MORTAR_TRY(kafka_.call(fiber, request)).topics.at(0).partitions.at(0);
        if (stored.status.code != kafka_wire::NO_ERROR) return stored.status.code;
        auto sequence = static_cast<std::uint64_t>(stored.offset);
        for (const TableWrite& write : writes)
            histories_[partition].add(++sequence, write);
        return stored.status.code;
    });
}

Result<void> TableClient::seal(Fiber& fiber) {
    for (const TableHistory& history : histories_) {
        for (const std::uint64_t last = history.last(); history.last() == last;)
            MORTAR_TRY(publish(fiber, {{fmt::format("seal{}", ++value_count_), "table: sealed"}}));
    }
    return {};
}

TableClient::Scan TableClient::begin_scan(std::uint16_t partition) {
    return {partition, options_.has_kafka && rng_.one_in(2), env_.clock.now()};
}

Result<bool> TableClient::read_on(Fiber& fiber, Scan& scan, bool is_short) {
    if (scan.next == 0) scan.next = MORTAR_TRY(start_of(fiber, scan.partition));
    const Result<void> read =
        scan.uses_kafka ? fetch(fiber, scan, is_short) : read_natively(fiber, scan, is_short);
    if (read.is(ErrorCode::OUT_OF_RANGE)) {
        scan = begin_scan(scan.partition);
    } else if (!read.ok()) {
        return read.error();
    }
    return scan.next > history(scan.partition).last();
}

Result<TableClient::Scan> TableClient::scan(Fiber& fiber, std::uint16_t partition) {
    Scan whole = begin_scan(partition);
    for (const MonoTime deadline = context().deadline; env_.clock.now() < deadline;) {
        if (MORTAR_TRY(read_on(fiber, whole, false))) return whole;
    }
    return make_error(ErrorCode::TIMED_OUT, fmt::format("a scan stays at {}", whole.next));
}

Result<std::uint64_t> TableClient::start_of(Fiber& fiber, std::uint16_t partition) {
    const std::vector<wire::Location> found = MORTAR_TRY(
        client::locate(fiber, context(), TOPIC, {.partition = PartitionIndex(partition)}));
    return found.at(0).position.sequence.value;
}

Result<void> TableClient::read_natively(Fiber& fiber, Scan& scan, bool is_short) {
    const wire::Read request{
        .topic_id = topic_id_,
        .max_msgs = static_cast<std::uint16_t>(is_short ? rng_.between(1, 12) : 0),
        .wait_ms = 50,
        .positions = {{PartitionIndex(scan.partition), Sequence(scan.next)}},
        .passes_gaps = true};
    const ByteVector bytes = MORTAR_TRY(client::request_until(
        fiber, env_, link_, wire::Op::READ, [&request] { return client::encoded(request); },
        context().deadline, false));
    const wire::ReadResult result = MORTAR_TRY(wire::decode_read_result_with_gaps(bytes));
    for (const wire::StoredMessage& message : result.messages) {
        TableWrite& write = scan.seen[message.sequence.value];
        write.key = as_string_view(message.key);
        if ((message.flags & wire::MSG_FLAG_TOMBSTONE) == 0)
            write.value = as_string_view(message.value);
        scan.next = message.sequence.value + 1;
    }
    if (!result.gap_ends.empty()) scan.next = result.gap_ends.front().sequence.value;
    return {};
}

Result<void> TableClient::fetch(Fiber& fiber, Scan& scan, bool is_short) {
    const auto offset = static_cast<std::int64_t>(scan.next) - 1;
    kafka_wire::FetchRequest request{
        .wait_ms_max = 50,
        .bytes_min = 1,
        .bytes_max = static_cast<std::int32_t>(is_short ? rng_.between(1, 3'000) : 1 << 20),
        .isolation_level = static_cast<std::int8_t>(rng_.below(2))};
    kafka_wire::add_partition(request.topics, TOPIC, {scan.partition, offset, request.bytes_max});
    kafka_wire::FetchResponse::Partition fetched;
    const auto attempt = [&]() -> Result<kafka_wire::Code> {
        auto response = MORTAR_TRY(fetcher_.fetch(fiber, kafka_, request));
        if (response.code != kafka_wire::NO_ERROR) return response.code;
        fetched = std::move(response.topics.at(0).partitions.at(0));
        return fetched.code;
    };
    MORTAR_TRY(ask_kafka(fiber, attempt));
    const auto batches = kafka_wire::decode_batches(fetched.batches);
    if (!batches) return make_error(ErrorCode::MALFORMED_PAYLOAD, "a fetched batch");
    for (const kafka_wire::Batch& batch : *batches) {
        for (const kafka_wire::Record& record : batch.records) {
            if (batch.is_control || record.offset < offset) continue;
            scan.seen[static_cast<std::uint64_t>(record.offset) + 1] = {record.key.value_or(""),
                                                                        record.value};
        }
        scan.next = static_cast<std::uint64_t>(batch.end_offset) + 1;
    }
    return {};
}

Result<void> TableClient::ask_kafka(Fiber& fiber,
                                    const std::function<Result<kafka_wire::Code>()>& attempt) {
    const auto ask = [&]() -> Result<void> {
        if (!kafka_.is_open()) MORTAR_TRY(route_.connect_to_leader(fiber, kafka_, TOPIC));
        const kafka_wire::Code error = MORTAR_TRY(attempt());
        if (error == kafka_wire::OFFSET_OUT_OF_RANGE) return make_error(ErrorCode::OUT_OF_RANGE);
        // A deposed leader that still believes in its lease may lack the previous batch.
        if (error == kafka_wire::OUT_OF_ORDER_SEQUENCE_NUMBER)
            return make_error(ErrorCode::SEQ_GAP);
        return check_kafka_error("a table's client", error);
    };
    const MonoTime deadline = context().deadline;
    while (true) {
        Result<void> asked = ask();
        if (asked.ok() || asked.is(ErrorCode::OUT_OF_RANGE) || asked.is(ErrorCode::DAMAGED) ||
            env_.clock.now() >= deadline)
            return asked;
        route_.on_error(asked.error());
        kafka_.close();
        MORTAR_TRY(env_.scheduler.sleep_until(fiber, env_.clock.now() + milliseconds(100)));
    }
}

}  // namespace mortar::sim
