-- MortarMQ in Wireshark: what clients and brokers, and the nodes of a cluster, say to each other.
--   wireshark -X lua_script:tools/wireshark/mortarmq.lua          or copy it to the personal Lua plugins (Help, About, Folders)
--   tshark -i lo -X lua_script:tools/wireshark/mortarmq.lua -Y 'mortarmq.op == 3'
-- Clients are expected on port 7188, nodes on 7189. Elsewhere: Decode As, or -d tcp.port==8188,mortarmq -d tcp.port==8189,mortarmq_peer
-- Filters are the names below: mortarmq.topic_id == 1 && mortarmq.seq == 17, mortarmq_peer.leader_epoch > 3.

-- Fields as in docs/protocol.md: one without a type has as many bytes as its _len says, * stands before each field of a list with
-- as many items as the _len before it says, a plain number is a count of bytes. The last text is for the info column.
-- A list without a type is one of items. rename: for a name that another message has with another type or meaning.
-- optional: fields that may follow, and may have an optional of their own. With when, they follow only if it holds for the fields
-- before them. With repeats, they fill the rest of the result.
-- A topic_id may have the long form: that of a log key between peers and with has_log_key, and otherwise the bare one.
local LONG_ID = 0xffff
local function has_flag(bit, name)
    return function(seen) return math.floor(seen[name or "flags"] / bit) % 2 == 1 end
end
local function is_named(seen) return seen.protocol_version > 1 and has_flag(1, "client_flags")(seen) end
local function is_manage(seen) return seen.flags % 16 == 10 end
local function names_long_id(seen) return seen.partition_count == LONG_ID and (has_flag(1)(seen) or is_manage(seen)) end
local function adds_partitions(seen) return seen.action == 4 end
local function is_about_loss(seen) return seen.action == 5 or seen.action == 6 end
local function moves_leader(seen) return seen.action == 8 end
local function is_bounded_purge(seen) return (seen.action == 2 or seen.action == 12) and seen.fields == 128 end
local function reconfigures(seen) return seen.action == 13 or seen.action == 15 end
local function is_lookup_with(bit)
    return function(seen) return seen.flags % 16 == 2 and has_flag(bit)(seen) end
end
local function has_rest(bytes)
    return function(seen) return seen.rest_bytes == bytes end
end

local properties = "timestamp_unix_ms u64, headers_len u32, headers"
local stored_message = "partition u16, sequence u64, producer_id u64, producer_seq u64, flags u16, key_len u16, key, value_len u32, value, " .. properties
-- The result of SUB has 18 bytes, then perhaps the 8 of RENEW, and then perhaps one of traits.
local function has_terms(seen) return seen.result_len >= 26 end
local hold = { "", "hold u8, group_len u16, group", "hold {hold} {group}",
    optional = { "", "settings_len u16, *settings", "{settings_len} settings" } }
local hold_or_preview = { hold[1], hold[2], hold[3],
    optional = { "", "unsettled_count u64", "{unsettled_count} unsettled", when = has_rest(8), otherwise = hold.optional } }
local new_settings = { "", "settings_len u16, settings", rename = { settings_len = "new_settings_len", settings = "new_settings" } }
local topic_options = { "", "fields u8, max_age_ms u64, max_bytes u64, when_settled u8, drops_unsettled u8", "with options", when = is_lookup_with(64),
    optional = { "", "compaction u8, local_max_bytes u64", optional = new_settings },
    otherwise = { "", "partitioner u8", "proposes {partitioner}", when = is_lookup_with(32) } }
local manage = { "", "action u8, fields u8, max_age_ms u64, max_bytes u64, when_settled u8, drops_unsettled u8", "{action}", when = is_manage,
    optional = { "", "through_len u16, *through u64", "{through_len} bounds", when = is_bounded_purge,
        otherwise = { "", "partition_total u16", "{partition_total} partitions", when = adds_partitions,
            otherwise = { "", "partition u16, lost_through u64", "partition {partition} through {lost_through}", when = is_about_loss,
                otherwise = { "", "successor u16", "to node {successor}", when = moves_leader,
                    otherwise = { "", "compaction u8", when = reconfigures, optional = new_settings } } } } },
    otherwise = topic_options }
local client = {
    name = "mortarmq",
    title = "MortarMQ",
    head = "length u32, op u8",
    length_max = 16 * 1024 * 1024,
    ops = {
        [0x01] = { "CONNECT", "protocol_version u8, client_flags u16, token_len u16, token, reserved u32",
            "version {protocol_version}",
            optional = { "", "client_name_len u8, client_name", "name {client_name}", when = is_named } },
        [0x02] = { "DECLARE", "topic_len u16, topic, partition_count u16, flags u16", "{topic}", may_end_with_id = true,
            optional = { "", "", optional = manage } },
        [0x03] = { "PUB", "topic_id u16, partition u16, producer_id u64, producer_seq u64, flags u16, key_len u16, key, value_len u32, value",
            "topic {topic_id}/{partition} seq {producer_seq}, {value_len} bytes",
            optional = { "", properties, "{headers_len} bytes of headers", when = has_flag(2),
                optional = { "", "kafka_len u32, kafka", "Kafka record", when = has_flag(4) } } },
        [0x04] = { "SUB", "group_len u16, group, topic_id u16, partition u16, start_policy u8, credit_count u16, credit_bytes u32, flags u16",
            "group {group} topic {topic_id}" },
        [0x05] = { "ACK", "subscription_id u16, topic_id u16, partition u16, seq u64, delivery_id u64, ownership_epoch u64, flags u16",
            "topic {topic_id}/{partition} seq {seq}" },
        [0x06] = { "NACK", "subscription_id u16, topic_id u16, partition u16, seq u64, delivery_id u64, ownership_epoch u64, reason u8, flags u16",
            "topic {topic_id}/{partition} seq {seq} {reason}", optional = { "", "delay_ms u32", "after {delay_ms} ms", when = has_flag(1) } },
        [0x07] = { "PING", "", "" },
        [0x08] = { "ERR", "code u16, request_op u8, message_len u16, message", "{request_op} {code} {message}" },
        [0x09] = { "OK", "request_op u8, result_len u32, result", "{request_op}" },
        [0x0a] = { "MSG", "subscription_id u16, topic_id u16, partition u16, sequence u64, delivery_id u64, attempt u16, ownership_epoch u64, producer_id u64, producer_seq u64, flags u16, key_len u16, key, value_len u32, value",
            "topic {topic_id}/{partition} seq {sequence} attempt {attempt}, {value_len} bytes",
            optional = { "", properties, "{headers_len} bytes of headers", when = has_flag(4) } },
        [0x0b] = { "PULL", "subscription_id u16, member_id u64, membership_epoch u32, assignment_epoch u32, ownership_epochs_len u16, *ownership_epochs u64, max_msgs u16, max_bytes u32, wait_ms u16, min_bytes u32",
            "subscription {subscription_id}, wait {wait_ms} ms" },
        [0x0c] = { "HEARTBEAT", "subscription_id u16, member_id u64, membership_epoch u32, assignment_epoch u32, state u8",
            "subscription {subscription_id} {state}" },
        [0x0d] = { "NOTICE", "notice_id u64, kind u8, group_id u16, membership_epoch u32, assignment_epoch u32, ownership_epoch u64, topic_id u16, partition u16, member_id u64",
            "{kind} topic {topic_id}/{partition} to member {member_id}" },
        [0x0e] = { "CONTROL_ACK", "notice_id u64, notice_kind u8, group_id u16, membership_epoch u32, assignment_epoch u32, ownership_epoch u64, result u8",
            "{notice_kind} {result}" },
        [0x0f] = { "CREDIT", "subscription_id u16, membership_epoch u32, ownership_epoch u64, mode u8, credit_count u16, credit_bytes u32, reserved u32",
            "{mode} {credit_count} messages, {credit_bytes} bytes" },
        [0x10] = { "LIST", "subject u8, after_id u16, flags u16", "{subject} after {after_id}" },
        [0x11] = { "DESCRIBE", "subject u8, name_len u16, name, flags u16", "{subject} {name}",
            optional = { "", "positions_len u16, *positions", "{positions_len} positions", when = has_flag(1) } },
        [0x12] = { "LOCATE", "topic_id u16, partition u16, origin u8, value u64, flags u16",
            "topic {topic_id}/{partition} {origin} {origin_value}", rename = { value = "origin_value" },
            optional = { "", "", "peek", when = has_flag(1) } },
        [0x13] = { "READ", "topic_id u16, max_msgs u16, max_bytes u32, wait_ms u16, positions_len u16, *positions, flags u16",
            "topic {topic_id}, {positions_len} partitions, wait {wait_ms} ms",
            optional = { "", "peek_bytes u32", "peek {peek_bytes} bytes", when = has_flag(1) } },
        [0x14] = { "SEEK", "group_len u16, group, topic_id u16, positions_len u16, *positions, flags u16",
            "group {group} topic {topic_id}, {positions_len} partitions",
            optional = { "", "group_id u16", "expects group {group_id}", when = has_flag(1) } },
        [0x15] = { "TOKEN", "action u8, name_len u16, name, expected u64, digest 32, permissions_len u16, permissions, flags u16",
            "{token_action} {name}", rename = { action = "token_action" } },
        [0x16] = { "BACKUP", "action u8, backup_id u64, topic_id u16, partition u16, from u64, through u64, flags u16",
            "{backup_action} log {topic_id}/{partition} from {from}", rename = { action = "backup_action" }, has_log_key = true },
        [0x17] = { "GROUP", "action u8, kind u8, name_len u16, name, topic_id u16, positions_len u16, *positions, flags u16",
            "{group_action} {group_kind} {name}", rename = { action = "group_action", kind = "group_kind" } },
        [0x18] = { "IMPORT", "action u8", "{import_action}", rename = { action = "import_action" } },
    },
    items = {
        entries = { "entry", "id u16, name_len u16, name, count u16, topic_len u16, topic", "{id} {name}" },
        partitions = { "partition", "first_seq u64, last_seq u64, size_bytes u64, available u8", "{first_seq} to {last_seq}" },
        settings = { "setting", "name_len u16, name, text_len u16, text", "{name}={text}" },
        cursors = { "cursor", "next_seq u64, last_seq u64, lag u64, in_flight u64, owner u64", "at {next_seq}, lag {lag}" },
        positions = { "position", "partition u16, sequence u64", "{partition} seq {sequence}" },
        locations = { "location", "partition u16, sequence u64, last_seq u64", "{partition} seq {sequence}" },
        messages = { "message", stored_message, "{partition} seq {sequence}, {value_len} bytes", kafka_flag = 256 },
        peeked = { "message", stored_message .. ", whole_value_len u32", "{partition} seq {sequence}, {value_len} of {whole_value_len} bytes", kafka_flag = 256 },
        tokens = { "token", "token_id u64, name_len u16, name, created_unix_ms u64, permissions_len u16, permissions", "{name}" },
        -- They fill headers_len bytes.
        headers = { "header", "name_len u8, name, value_len u16, value", "{header_name}",
            rename = { name_len = "header_name_len", name = "header_name", value_len = "header_value_len", value = "header_value" } },
    },
    -- Of OK, by request_op.
    results = {
        [0x01] = { "", "", "", optional = { "", "addresses_len u16, addresses" } },
        [0x02] = { "", "topic_id u16, partition_count u16, created u8", "topic {topic_id}, {partition_count} partitions",
            optional = { "", "",
                optional = { "", "has_options u8", when = has_rest(1),
                    otherwise = { "", "partitioner u8, initial_count u16", "{partitioner}", when = has_rest(3),
                        otherwise = { "", "format u16, max_age_ms u64, max_bytes u64, when_settled u8, drops_unsettled u8, removed_count u64, kept_count u64",
                            optional = hold_or_preview } } } } },
        [0x03] = { "", "sequence u64, durability u8, leader_epoch u64, commit_seq u64, result_flags u8", "seq {sequence}" },
        [0x04] = { "", "subscription_id u16, member_id u64, membership_epoch u32, assignment_epoch u32",
            "subscription {subscription_id}",
            optional = { "", "",
                optional = { "", "lease_ms u32, revoke_wait_ms u32", when = has_terms, optional = { "", "traits u8" },
                    otherwise = { "", "traits u8" } } } },
        [0x0f] = { "", "granted_count u16, granted_bytes u32, outstanding_count u16, outstanding_bytes u32, credit_epoch u64",
            "{granted_count} messages, {granted_bytes} bytes" },
        [0x10] = { "", "has_more u8, entries_len u16, *entries", "{entries_len} entries" },
        [0x11] = { "", "topic_id u16, max_age_ms u64, max_bytes u64, when_settled u8, drops_unsettled u8, partitions_len u16, *partitions",
            "topic {topic_id}, {partitions_len} partitions", optional = hold },
        group = { "", "group_id u16, topic_len u16, topic, member_count u16, cursors_len u16, *cursors", "group {group_id} of {topic}",
            optional = { "", "is_settled u8", repeats = true } },
        [0x12] = { "", "locations_len u16, *locations", "{locations_len} partitions" },
        [0x13] = { "", "messages_len u16, *messages", "{messages_len} messages", optional = { "", "positions_len u16, *positions" } },
        peek = { "", "messages_len u16, *peeked", "{messages_len} messages, peek", optional = { "", "positions_len u16, *positions" } },
        [0x14] = { "", "group_id u16, created u8", "group {group_id} {group_created}", rename = { created = "group_created" } },
        [0x15] = { "", "revocation_count u64, anonymous u8, tokens_len u16, *tokens", "{tokens_len} tokens" },
    },
    values = {
        action = { [0] = "DESCRIBE", "ALTER", "PURGE", "RAISE_FORMAT", "ADD_PARTITIONS", "ASSESS_LOSS", "GIVE_UP", "CONFIGURE", "TRANSFER_LEADERSHIP",
            "DESCRIBE_MEMBERS", "CHANGE_MEMBERS", "ADOPT_OBJECTS", "PREVIEW_PURGE", "PREVIEW_ALTER", "ASSESS_ADOPTION", "RECONFIGURE" },
        partitioner = { [0] = "native", "java", "librdkafka", "sarama" },
        token_action = { [0] = "LIST", "CREATE", "REVOKE" },
        import_action = { [0] = "LIST", "DESCRIBE", "DECLARE", "APPEND", "READ", "TRIM", "COMMIT", "STOP", "PROMOTE", "LIST_GROUPS", "DELETE_OFFSETS", "REPORT",
            "PREVIEW", "LIST_OFFSETS", "REPLACE_OFFSETS", "REHEARSE", "LIST_LOGINS", "ACLS" },
        group_action = { [0] = "LIST", "LIST_AFTER", "DESCRIBE", "SEEK", "DELETE", "SETTINGS", "CONFIGURE", "PREVIEW_SEEK" },
        group_kind = { [0] = "NATIVE", "KAFKA" },
        backup_action = { [0] = "MANIFEST", "LOG_START", "RECORDS", "END", "PARTIAL_MANIFEST", "OBJECT" },
        start_policy = { [0] = "EARLIEST", "LATEST" },
        reason = { [0] = "RETRY", "REJECT", "REQUEUE" },
        state = { [0] = "ACTIVE", "LEAVE" },
        kind = { [0] = "ASSIGN", "REVOKE" },
        notice_kind = { [0] = "ASSIGN", "REVOKE" },
        result = { [0] = "OK", "STALE", "ERROR" },
        mode = { [0] = "SET", "ADD" },
        durability = { [0] = "LOCAL", "QUORUM", "MIN_ISR" },
        created = { [0] = "CREATED", "IDEMPOTENT_OK" },
        subject = { [0] = "TOPIC", "GROUP", "SHARE_QUEUE" },
        origin = { [0] = "EARLIEST", "LATEST", "SEQUENCE", "TIME", "LAST" },
        group_created = { [0] = "MOVED", "CREATED" },
        hold = { "UNSETTLED", "PARKED", "DEAD_LETTER", "BACKUP", "READER", "SKIPPED" },
    },
}

-- core/peer/peer_messages.h
local log, log_end = "topic_id u16, partition u16", "last u64, last_leader_epoch u64"
local identity = "node_id u16, incarnation u64, cluster_id 16, version_max u16, listen_client_len u16, listen_client, listen_admin_len u16, listen_admin"
local unwritten = { "", "is_unwritten u8", "unwritten {is_unwritten}" }
local log_ends = "*topic_id u16, *partition u16, *last u64, *last_leader_epoch u64"
local peer = {
    name = "mortarmq_peer",
    title = "MortarMQ peer",
    head = "length u32, op u8, crc32c u32",
    has_log_key = true,
    length_max = 20 * 1024 * 1024,
    ops = {
        [1] = { "HELLO", "version_min u16, version_max u16, nonce 32", "versions {version_min} to {version_max}" },
        [2] = { "CHALLENGE", "version u16, nonce 32", "version {version}" },
        [3] = { "PROOF", "node_id u16, dialed_node_id u16, lane u8, mac 32", "node {node_id} to {dialed_node_id}, {lane}" },
        [4] = { "WELCOME", "mac 32, " .. identity, "node {node_id}", optional = unwritten },
        [5] = { "IDENTITY", identity, "node {node_id}", optional = unwritten },
        [6] = { "PING", "", "" },
        [16] = { "HEARTBEAT", "leader_epoch u64, sent_at u64, is_in_office u8, metadata_commit_seq u64", "epoch {leader_epoch}",
            optional = { "", "is_fully_replicated u8, probe_bytes u32", "fully replicated {is_fully_replicated}" } },
        [17] = { "HEARTBEAT_OK", "leader_epoch u64, sent_at u64, installed_epoch u64", "epoch {leader_epoch}",
            optional = { "", "is_full u8, is_failing u8, sync_ms u32", "disk full {is_full}, failing {is_failing}, sync {sync_ms} ms",
                optional = { "", "needs_repair u8", "needs repair {needs_repair}",
                    optional = { "", "received_bytes u64, probe_bytes u32, probe_ms u32, resignation u8, store_access u8",
                        "resignation {resignation}, store access {store_access}",
                        optional = { "", "missing_bytes u64", optional = { "", "free_bytes u64, reserved_bytes u64" } } } } } },
        [18] = { "RELEASE", "leader_epoch u64, successor u16", "epoch {leader_epoch}, successor {successor}" },
        [19] = { "PRE_VOTE", "candidate_epoch u64", "epoch {candidate_epoch}" },
        [20] = { "PRE_VOTE_REPLY", "candidate_epoch u64, is_yes u8, is_blank u8, promised_epoch u64",
            "epoch {candidate_epoch}, yes {is_yes}, blank {is_blank}", optional = { "", "lacks_permit u8", "lacks permit {lacks_permit}" } },
        [21] = { "PREPARE", "leader_epoch u64", "epoch {leader_epoch}" },
        [22] = { "PROMISE", "leader_epoch u64, installed_epoch u64, cluster_id 16, is_blank u8, copies_len u32, " .. log_ends .. ", *commit_seq u64, *state u8, *faulty_from u64",
            "epoch {leader_epoch}, {copies_len} logs" },
        [23] = { "INSTALL", "leader_epoch u64, cluster_id 16, metadata_commit_seq u64, heard_len u32, *heard u64, base_len u32, " .. log_ends,
            "epoch {leader_epoch}, {base_len} logs", optional = { "", "offline_len u32, *topic_id u16, *partition u16", "{offline_len} offline",
                optional = { "", "message_bytes_len u32, *message_bytes u32", "{message_bytes_len} sizes" } } },
        [24] = { "INSTALLED", "leader_epoch u64, positions_len u32, " .. log_ends, "epoch {leader_epoch}, {positions_len} logs differ" },
        [25] = { "REFUSED", "refused_op u8, promised_epoch u64", "{refused_op}, promised epoch {promised_epoch}" },
        [26] = { "STAMPS", "installed_epoch u64, series u64, counter u64, your_installed_epoch u64, your_series u64, your_counter u64",
            "counter {counter}, yours {your_counter}" },
        [27] = { "SETTINGS", "settings_len u32, settings", "{settings_len} bytes" },
        [28] = { "TERMS", "cluster_id 16, terms_len u32, *previous_epoch u64, *leader_epoch u64, *incarnation u64, *is_established u8",
            "{terms_len} terms" },
        [29] = { "KAFKA", "address_len u32, address, call_len u32, call", "{call_len} bytes of a call",
            optional = { "", "rack_len u32, rack, serves_fetches u8", "serves fetches {serves_fetches}" } },
        [30] = { "OFFLINE", "leader_epoch u64, replicas_len u32, " .. log_ends .. ", *mark u64, *lost_from u64, *lost_through u64",
            "epoch {leader_epoch}, {replicas_len} logs" },
        [31] = { "MEMBERS", "installed_epoch u64, node_id u16, members_version u32", "epoch {installed_epoch}, leader {node_id}" },
        [32] = { "APPEND", "leader_epoch u64, metadata_commit_seq u64, sections_len u32, " .. log_ends .. ", *commit_seq u64, *records_len u32, records",
            "epoch {leader_epoch}, {sections_len} logs, {records_len} bytes" },
        [33] = { "FLUSHED", "leader_epoch u64, logs_len u32, *topic_id u16, *partition u16, *flushed u64", "epoch {leader_epoch}, {logs_len} logs" },
        [34] = { "LOG_GAP", "leader_epoch u64, " .. log .. ", " .. log_end, "log {topic_id}/{partition} ends at {last}" },
        [35] = { "FETCH", "request_id u32, leader_epoch u64, " .. log .. ", from u64, through u64, bytes_max u32",
            "log {topic_id}/{partition} from {from} through {through}" },
        [36] = { "FETCHED", "request_id u32, outcome u8, last u64, records_len u32, records", "{outcome} through {last}, {records_len} bytes" },
        [37] = { "EPOCH_END", "request_id u32, leader_epoch u64, " .. log .. ", at_most u64", "log {topic_id}/{partition} of epoch {at_most}" },
        [38] = { "EPOCH_END_REPLY", "request_id u32, outcome u8, " .. log_end, "{outcome} {last}",
            optional = { "", "commit_seq u64", "committed {commit_seq}",
                optional = { "", "given_through u64", "given {given_through}" } } },
        [39] = { "SNAPSHOT", "request_id u32, leader_epoch u64, file_offset u64, through u64", "through {through} from byte {file_offset}",
            optional = { "", log, "start of log {topic_id}/{partition}" } },
        [40] = { "SNAPSHOT_REPLY", "request_id u32, outcome u8, through u64, total_bytes u64, bytes_len u32, bytes",
            "{outcome} through {through}, {bytes_len} of {total_bytes} bytes" },
        [41] = { "PROBE", "sent_at u64, padding_len u32, padding", "{padding_len} bytes" },
        [42] = { "PROBE_REPLY", "sent_at u64", "" },
        [43] = { "READ_INDEX", "leader_epoch u64, read_number u64", "epoch {leader_epoch}, number {read_number}" },
        [44] = { "READ_INDEX_REPLY", "leader_epoch u64, read_number u64, is_confirmed u8, metadata_commit_seq u64",
            "epoch {leader_epoch}, number {read_number}" },
        [45] = { "PROVE", "proof_number u64, object_len u32, object, object_bytes u64, entry_bytes u32, entry_crc u32", "number {proof_number}" },
        [46] = { "PROVE_REPLY", "proof_number u64, proof u8", "number {proof_number}, {proof}" },
        [47] = { "STORE_TERM", "leader_epoch u64, store_term u64", "epoch {leader_epoch}" },
        [48] = { "SETTINGS_REPORT", "report_len u32, report", "{report_len} bytes" },
        [49] = { "STORE_SITE", "site_exact u64, site_home u64", "site {site_exact}" },
    },
    values = {
        proof = { [0] = "PROVED", "LACKING", "FAILED" },
        lane = { [0] = "CONTROL", "BULK" },
        state = { [0] = "INTACT", "UNCERTAIN", "FAULTY", "FAULTY_UNCERTAIN" },
        outcome = { [0] = "OK", "NO_SUCH_LOG", "BELOW_SNAPSHOT", "DAMAGED", "FAILED" },
    },
}

local is_text = { text = true, addresses = true, topic = true, group = true, message = true, listen_client = true, listen_admin = true, name = true, header_name = true,
    client_name = true }
local is_hex = { code = true, crc32c = true, fields = true, flags = true, client_flags = true, result_flags = true }

-- "a u16, *b u64, c" becomes {{name = "a", type = "u16"}, {name = "b", type = "u64", is_item = true}, {name = "c"}}.
local function parse(text, rename)
    local fields = {}
    for star, name, type in text:gmatch("(%*?)([%w_]+) ?(%w*)") do
        fields[#fields + 1] = { name = rename and rename[name] or name, type = type ~= "" and type or nil, is_item = star == "*" }
    end
    return fields
end

local function has_number(tvb, offset, size, value) return offset + size <= tvb:len() and tvb(offset, size):uint() == value end

-- The size of the marker before a long topic id at offset, or 0 if the field is anything else.
local function long_marker_bytes(name, is_log_key, tvb, offset, seen)
    if name == "topic_id" and is_log_key then return has_number(tvb, offset, 4, LONG_ID) and 4 or 0 end
    if name ~= "topic_id" and name ~= "id" and (name ~= "after_id" or seen.subject ~= 0) then return 0 end
    if not has_number(tvb, offset, 2, LONG_ID) or offset + 6 > tvb:len() then return 0 end
    -- A capture may lack the CONNECT. Without LONG_IDS, this is the id 65535 and then the first or any partition.
    if has_number(tvb, offset + 2, 2, 0) or has_number(tvb, offset + 2, 2, 0xffff) then return 0 end
    -- A group may have the id 65535. A LIST of groups ends with a topic's name, and one of topics with a topic_len of 0.
    return name == "id" and not has_number(tvb, tvb:len() - 2, 2, 0) and 0 or 2
end

-- Whether the bytes from offset to ends describe a topic, with or without a hold and settings.
local function fits_topic(tvb, offset, ends)
    if offset + 22 > ends then return false end
    offset = offset + 22 + 25 * tvb(offset + 20, 2):uint()
    if offset + 3 > ends then return offset == ends end
    offset = offset + 3 + tvb(offset + 1, 2):uint()
    if offset + 2 > ends then return offset == ends end
    local settings_len = tvb(offset, 2):uint()
    offset = offset + 2
    for _ = 1, 2 * settings_len do
        if offset + 2 > ends then return false end
        offset = offset + 2 + tvb(offset, 2):uint()
    end
    return settings_len > 0 and offset == ends
end

-- Whether they describe a group, with or without settled flags.
local function fits_group(tvb, offset, ends)
    offset = offset + 8 + tvb(offset + 2, 2):uint()
    if offset > ends then return false end
    local cursors_len = tvb(offset - 2, 2):uint()
    offset = offset + 40 * cursors_len
    for at = offset, ends - 1 do
        if tvb(at, 1):uint() > 1 then return false end
    end
    return cursors_len > 0 and offset <= ends
end

-- Whether they are a list of messages, each followed by extra_bytes.
local function fits_messages(tvb, offset, ends, extra_bytes)
    -- Skips fixed fields, then a length and the bytes that it counts.
    local function skip(fixed_bytes, length_bytes)
        offset = offset + fixed_bytes + length_bytes
        if offset > ends then return false end
        offset = offset + tvb(offset - length_bytes, length_bytes):uint()
        return true
    end
    local count = tvb(offset, 2):uint()
    offset = offset + 2
    for _ = 1, count do
        local is_kafka = offset + 28 <= ends and tvb(offset + 26, 1):uint() % 2 == 1
        -- Key, value and headers.
        if not (skip(28, 2) and skip(0, 4) and skip(8, 4)) or is_kafka and not skip(0, 4) then return false end
        offset = offset + extra_bytes
    end
    -- The ends of gaps may follow.
    return offset == ends or offset + 2 <= ends and offset + 2 + 10 * tvb(offset, 2):uint() == ends
end

-- A result does not say what DESCRIBE describes or whether READ peeks, and a capture may lack the request, so its layout decides.
local function result_key(request_op, tvb, offset, size)
    if size < 4 then return request_op end
    local ends = offset + size
    if request_op == 0x13 and not fits_messages(tvb, offset, ends, 0) and fits_messages(tvb, offset, ends, 4) then return "peek" end
    if request_op == 0x11 and has_number(tvb, offset, 2, LONG_ID) then
        return fits_topic(tvb, offset + 4, ends) and not fits_group(tvb, offset, ends) and request_op or "group"
    end
    -- A group's topic has a name, whose length stands where a topic has the highest bits of max_age_ms.
    if request_op ~= 0x11 or tvb(offset + 2, 2):uint() == 0 then return request_op end
    return fits_topic(tvb, offset, ends) and not fits_group(tvb, offset, ends) and request_op or "group"
end

local function define(protocol)
    local items = protocol.items or {}
    local proto = Proto(protocol.name, protocol.title)
    local by_name = {}
    local op_names = {}
    for op, message in pairs(protocol.ops) do op_names[op] = message[1] end
    for _, name in ipairs({ "op", "request_op", "refused_op" }) do protocol.values[name] = op_names end

    local function prepare(message)
        message.fields = parse(message[2], message.rename)
        for _, field in ipairs(message.fields) do
            local name, id, values = field.name, protocol.name .. "." .. field.name, protocol.values[field.name]
            local bits = field.type and field.type:match("^u(%d+)$")
            -- max_bytes has 32 bits in PULL and 64 in DECLARE, and a field takes any size up to its own.
            if name == "max_bytes" then bits = "64" end
            if name == "topic_id" or name == "id" or name == "after_id" then bits = "32" end
            -- The result of OK has fields of its own.
            if not by_name[name] and (bits or name ~= "result") and (field.type or not items[name]) then
                if bits then
                    by_name[name] = ProtoField["uint" .. bits](id, name, is_hex[name] and base.HEX or base.DEC, values)
                else
                    by_name[name] = is_text[name] and ProtoField.string(id, name) or ProtoField.bytes(id, name)
                end
            end
        end
        if message.optional then prepare(message.optional) end
        if message.otherwise then prepare(message.otherwise) end
        return message
    end
    local head = prepare({ "", protocol.head })
    for _, message in pairs(protocol.ops) do prepare(message) end
    for _, message in pairs(protocol.results or {}) do prepare(message) end
    for _, message in pairs(items) do prepare(message) end
    by_name.tail = ProtoField.bytes(protocol.name .. ".tail", "tail")
    local malformed = ProtoExpert.new(protocol.name .. ".malformed", "Malformed", expert.group.MALFORMED, expert.severity.ERROR)
    proto.fields = by_name
    proto.experts = { malformed }

    local function describe(message, seen)
        return (message[3]:gsub("{([%w_]+)}", function(name)
            local value = seen[name]
            local text = protocol.values[name] and protocol.values[name][value]
            return text or (is_hex[name] and string.format("0x%04x", value)) or tostring(value)
        end))
    end

    -- Adds the fields of message from offset on. Returns where they end, or nil and the field that the frame is too short for.
    local function add_fields(message, tvb, offset, tree, seen)
        local function add_field(field)
            local size = field.type and tonumber((field.type:match("%d+"))) or seen[field.name .. "_len"]
            if field.type and field.type:sub(1, 1) == "u" then size = size / 8 end
            local marker_bytes = size == 2 and long_marker_bytes(field.name, protocol.has_log_key or message.has_log_key, tvb, offset, seen) or 0
            if marker_bytes > 0 then offset, size = offset + marker_bytes, 4 end
            if offset + size > tvb:len() then return false end
            if size == 0 then
                seen[field.name] = ""
                return true
            end
            local range = tvb(offset, size)
            local text = is_text[field.name] and range:string(ENC_UTF_8)
            local known = by_name[field.name]
            local item = known and (text and tree:add(known, range, text) or tree:add(known, range))
            offset = offset + size
            if field.type == "u64" then
                seen[field.name] = tostring(range:uint64())
            elseif field.type and field.type:sub(1, 1) == "u" then
                -- What stands in a list adds up: the records of an APPEND follow all its heads.
                local sum = field.is_item and field.name:match("_len$") and seen[field.name] or 0
                seen[field.name] = sum + range:uint()
            elseif text then
                seen[field.name] = text
            end
            return true, item
        end
        -- Returns the field that the frame is too short for, if any.
        local function add_item(item)
            if offset >= tvb:len() then return item[1] end
            local subtree, own = tree:add(tvb(offset, 0), item[1]), {}
            local ends, short = add_fields(item, tvb, offset, subtree, own)
            if not ends then return short end
            subtree:set_len(ends - offset)
            subtree:append_text(" " .. describe(item, own))
            offset = ends
        end
        local index = 1
        while index <= #message.fields do
            local field = message.fields[index]
            if field.name == "headers" then
                local ends = offset + seen.headers_len
                while offset < ends do
                    local short = add_item(items.headers)
                    if short or offset > ends then return nil, short or "the end of a header" end
                end
                if message.kafka_flag and has_flag(message.kafka_flag)(seen)
                    and not (add_field({ name = "kafka_len", type = "u32" }) and add_field({ name = "kafka" })) then
                    return nil, "kafka"
                end
            elseif field.is_item and not field.type then
                for _ = 1, seen[message.fields[index - 1].name] do
                    local short = add_item(items[field.name])
                    if short then return nil, short end
                end
            elseif field.is_item then
                local last = index
                while message.fields[last + 1] and message.fields[last + 1].is_item do last = last + 1 end
                for _ = 1, seen[message.fields[index - 1].name] do
                    for each = index, last do
                        if not add_field(message.fields[each]) then return nil, message.fields[each].name end
                    end
                end
                index = last
            elseif field.name == "result" and not field.type then
                seen.result_ends = offset + seen.result_len
                if seen.result_ends > tvb:len() then return nil, "result" end
                seen.result_key = result_key(seen.request_op, tvb, offset, seen.result_len)
                local result = protocol.results[seen.result_key]
                if result then return add_fields(result, tvb, offset, tree, seen) end
            elseif not add_field(field) then
                return nil, field.name
            end
            index = index + 1
        end
        if message.may_end_with_id and names_long_id(seen) and not add_field({ name = "topic_id", type = "u32" }) then return nil, "topic_id" end
        return offset
    end

    -- As add_fields, for the optional parts from part on. Adds to texts what they say in the info column.
    local function add_optional(part, tvb, offset, tree, seen, texts)
        local limit = seen.result_ends or tvb:len()
        while part and (offset < limit or #part.fields == 0) and (not part.when or part.when(seen)) do
            local ends, short = add_fields(part, tvb, offset, tree, seen)
            if not ends then return nil, short end
            if part[3] then texts[#texts + 1] = describe(part, seen) end
            offset, part = ends, part.repeats and part or part.optional
            seen.rest_bytes = limit - offset
            while part and part.otherwise and not part.when(seen) do part = part.otherwise end
        end
        return offset
    end

    local function frame_bytes(tvb, _, offset)
        local length = tvb(offset, 4):uint()
        -- A capture that began in the middle of a frame: whatever comes is no beginning either, until a segment fits again.
        if length == 0 or length > protocol.length_max or not op_names[tvb(offset + 4, 1):uint()] then return tvb:len() - offset end
        return length + 4
    end

    local function dissect_frame(tvb, pinfo, tree)
        local info = pinfo.cols.info
        local before = tostring(info)
        if before ~= "" and before:sub(1, 1) ~= "(" then info:append("; ") end
        local subtree = tree:add(proto, tvb())
        local message = protocol.ops[tvb(4, 1):uint()]
        if not message or tvb(0, 4):uint() + 4 ~= tvb:len() then
            subtree:add_proto_expert_info(malformed, "no frame begins here")
            info:append("not the beginning of a frame")
            return tvb:len()
        end
        local seen = {}
        local offset, short = add_fields(head, tvb, 0, subtree, seen)
        if offset then offset, short = add_fields(message, tvb, offset, subtree, seen) end
        local result = message[1] == "OK" and protocol.results[seen.result_key]
        local texts = {}
        if offset then offset, short = add_optional((result or message).optional, tvb, offset, subtree, seen, texts) end
        if not offset then
            subtree:add_proto_expert_info(malformed, "the frame ends before " .. short)
            info:append(message[1] .. " malformed")
            return tvb:len()
        end
        if offset < tvb:len() then subtree:add(by_name.tail, tvb(offset)) end
        local text = message[1] .. " " .. describe(message, seen) .. (result and " " .. describe(result, seen) or "")
        for _, more in ipairs(texts) do text = text:gsub(" $", "") .. ", " .. more end
        subtree:append_text(", " .. text)
        info:append((text:gsub(" $", "")))
        return tvb:len()
    end

    function proto.dissector(tvb, pinfo, tree)
        pinfo.cols.protocol = protocol.title
        pinfo.cols.info:clear()
        dissect_tcp_pdus(tvb, tree, protocol.head:find("crc32c") and 9 or 5, frame_bytes, dissect_frame)
        -- What else this segment holds is told behind it.
        pinfo.cols.info:fence()
        return tvb:len()
    end
    return proto
end

local ports = DissectorTable.get("tcp.port")
ports:add(7188, define(client))
ports:add(7189, define(peer))
