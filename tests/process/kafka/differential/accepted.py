"""The differences that are intended. Each key names the row of docs/kafka-compatibility.md that gives the reason."""
from batches import EPOCH_MS
from connection import CLOSED, SILENT
from differences import ABSENT, PRESENT, Difference

OK, UNEXPLAINED = "NONE", "UNKNOWN_SERVER_ERROR"


def field(path, kafka, mortarmq, scenario, *steps):
    return [Difference(f"{scenario}: {step}", path, kafka, mortarmq) for step in steps]


def error(*arguments):
    return field("*error", *arguments)


def response(*arguments):
    return field("", *arguments)


ACCEPTED = {
    "Transaction markers": [
        *field("offset", 1, 0, "txn_invalid", "markers without records"),
        *field("records/*/value", "\0" * 6, "\0" * 5 + "\1", "*", "*")],
    "Fencing": [
        *field("epoch", 3, 2, "txn_fencing_*", "successor"),
        *error("INVALID_TXN_STATE", "PRODUCER_FENCED", "txn_timeout_modern", "commit")],
    "Transactional offsets": field("*/0/offset", 4, 3, "txn_offsets_*", "overtaken, *"),
    "Sizes": [
        *error("MESSAGE_TOO_LARGE", OK, "produce_invalid", "* of 1100000 bytes"),
        *field("*/max.message.bytes/value", "1048588", "16515072", "*", "*"),
        *error("POLICY_VIOLATION", "INVALID_PARTITIONS", "topic_creation", "a million partitions*")],
    "Timestamps": [
        *error("INVALID_TIMESTAMP", OK, "produce_contents", "timestamp in the year 3000"),
        *response(ABSENT, OK, "produce_contents", "timestamp in the year 3000, read"),
        *field("*/message.timestamp.after.max.ms/value", "3600000", str(2**63 - 1), "topic_creation", "*")],
    "Fetched batches": [
        *field("compression", 4, 0, "fetch_batches", "above the limit")],
    "Retention": [
        *field("*/retention.ms/value", "604800000", "-1", "*", "*")],
    "Other settings": [
        *field("'[12][38]'", "INVALID_CONFIG", OK, "setting_values", "segment.bytes"),
        *field("leader.*", "0:1,1:1,1:1,2:1", "0:1,1:1,2:1", "setting_values", "append"),
        *field("leader.*", "1:1,1:1,2:1", "1:1,2:1", "setting_values", "subtract", "lags"),
        *field("*/min.insync.replicas/source", 3, 5, "*", "*"),
        *field("*/num.partitions/source", 4, 5, "config_descriptions", "broker '1'"),
        *error(OK, "INVALID_REQUEST", "config_changes", "*, broker")],
    "Automatic creation": error("UNKNOWN_TOPIC_OR_PARTITION", OK, "metadata", "creation in version ?"),
    "Internal topics": [
        *response("TOPIC_ALREADY_EXISTS", "INVALID_REQUEST", "refused_names", "create the offsets"),
        *response(OK, "INVALID_TOPIC_EXCEPTION", "refused_names", "ask for the offsets")],
    "Similar topic names": [
        *error("INVALID_TOPIC_EXCEPTION", OK, "topic_names", "'.a'", "'with_dot'"),
        *response(ABSENT, OK, "topic_names", "'.a', produce", "'with_dot', produce")],
    "Session timeout": error("INVALID_SESSION_TIMEOUT", "MEMBER_ID_REQUIRED", "group_protocols", "session timeout 5999"),
    "Restarted static members": [
        each for name in ("a2", "a3", "b2", "b3") for each in field(f"*/{name}/client", name[0], name, "group_static", "describe*")],
    "SASL names": [
        *error("SASL_AUTHENTICATION_FAILED", OK, "sasl", "other user, 2 *", "empty user, 2 *", "acting as another, 2 *"),
        *response(CLOSED, PRESENT, "sasl", "other user, 3 *", "empty user, 3 *", "acting as another, 3 *")],
    "SCRAM": [
        *response("no challenge: SASL_AUTHENTICATION_FAILED", "SASL_AUTHENTICATION_FAILED", "sasl_scram", "unknown *"),
        *response("SASL_AUTHENTICATION_FAILED", "accepted", "sasl_scram", "repeated client nonce"),
        *response(CLOSED, PRESENT, "sasl_scram", "after repeated client nonce")],
    "ACLs": [
        *error(OK, "INVALID_REQUEST", "sasl_acls", "unenforceable *"),
        *response("", "TOPIC_AUTHORIZATION_FAILED", "sasl_rights", "All cluster, DeleteTopics", "Delete cluster, DeleteTopics",
                  "All cluster, OffsetForLeaderEpoch")],
    "SASL order": [
        *response(PRESENT, CLOSED, "sasl", "handshake only, 2 Metadata", "handshake without need, 2 Metadata"),
        *response(CLOSED, "ILLEGAL_SASL_STATE", "sasl", "no handshake, 1 *"),
        *error("ILLEGAL_SASL_STATE", OK, "sasl", "handshake without need, 1 *")],
    "Inspection": field("timestamp", EPOCH_MS, -1, "producers", "after *"),
    "Leader epochs": field("*/leader_epoch", range(6, 11), -1, "offset_commits", "*"),
    "Consumer heartbeats": [
        *error("GROUP_ID_NOT_FOUND", "UNKNOWN_MEMBER_ID", "consumer_invalid", "unknown group*"),
        *error("UNRELEASED_INSTANCE_ID", OK, "consumer_static", "a repeats its join")],
    "Records per share fetch": [
        *field("*/acquired", [[7, 9, 1]], [[7, 7, 1]], "share_limits", "one byte"),
        *field("*/records/[89]", PRESENT, ABSENT, "share_limits", "one byte")],
    "Late acknowledgements": [
        *error(OK, "INVALID_RECORD_STATE", "share_acknowledgements", "?, before the start"),
        *error("INVALID_REQUEST", "INVALID_RECORD_STATE", "share_acknowledgements", "?, beyond the end")],
    "Share group resets": error(OK, "OFFSET_OUT_OF_RANGE", "share_offsets", "reset beyond the end"),
    "Share group members": error("GROUP_ID_NOT_FOUND", "UNKNOWN_MEMBER_ID", "share_invalid_members", "unknown group"),
    "Share sessions": [
        *error(UNEXPLAINED, OK, "share_sessions", "unknown topic"),
        *field("partitions/0/acknowledge_error", OK, "INVALID_RECORD_STATE", "share_sessions", "a record of the old session")],
    "Produce responses": [
        *field("append_time", range(EPOCH_MS - 50, EPOCH_MS + 1050), -1, "*", "*duplicate*", "* idempotent, repeat"),
        *field("log_start", 0, -1, "produce_invalid", "*"),
        *field("log_start", 0, -1, "produce_*", "*, wrong count", "negative sequence")],
    "Oversized records": field("named", "[]", "[1]", "refused_unread", "a large record*"),
    "Invalid batches": [
        *error(OK, "INVALID_RECORD", "produce_*", "a few bytes follow", "half a batch follows", "negative epoch"),
        *response(SILENT, "INVALID_RECORD", "produce_invalid", "null"),
        *error("CORRUPT_MESSAGE", "INVALID_RECORD", "produce_invalid", "length 0", "negative length", "magic 3"),
        *error(UNEXPLAINED, "INVALID_RECORD", "produce_invalid", "endless varint", "codec 5", "gzip cut short", "garbage as *"),
        *error(UNEXPLAINED, "CORRUPT_MESSAGE", "produce_invalid", "length within the header")],
    "Other invalid requests": [
        *field("brokers/1", ABSENT, PRESENT, "topic_ids", "no name in version 11"),
        *field("cluster", None, "an id", "topic_ids", "no name in version 11"),
        *field("controller", -1, 1, "topic_ids", "no name in version 11"),
        *error("UNKNOWN_TOPIC_OR_PARTITION", "INVALID_REQUIRED_ACKS", "produce_requests", "acks 2, unknown topic"),
        *error(UNEXPLAINED, OK, "fetch_limits", "* limit -1"),
        *field("*/1/records/0", PRESENT, ABSENT, "fetch_limits", "response limit -1"),
        *error(UNEXPLAINED, "INVALID_CONFIG", "config_changes", "operation 9"),
        *response(SILENT, "INVALID_REQUEST", "config_changes", "replace, a topic twice")],
    "Unused fields": [
        *error("INVALID_RECORD", OK, "produce_invalid", "base offset 5"),
        *error(UNEXPLAINED, OK, "*", "offset deltas repeat, gzip", "isolation 2"),
        *error("NOT_LEADER_OR_FOLLOWER", OK, "fetch_ranges", "replica 7"),
        *error("INVALID_REQUEST", OK, "api_versions", "invalid software name", "empty software version"),
        *response(CLOSED, OK, "*", "tag cut short")],
    "Repeated or empty entries": [
        *field("topics/*", ABSENT, PRESENT, "*", "no partitions"),
        *field("*/partitions/?'", ABSENT, OK, "*", "a partition twice"),
        *error("INVALID_REQUEST", OK, "list_offsets", "a partition twice"),
        *field("*/partitions/0'", OK, ABSENT, "offset_commits", "fetch a partition twice")],
    "Old versions": [
        *response(CLOSED, OK, "topic_creation", "version [01]"),
        *response(CLOSED, OK, "topic_deletion", "version 0"),
        *response(CLOSED, OK, "config_descriptions", "version 0")],
}

# Further ones with --defaults.
ACCEPTED_WITH_DEFAULTS = {
    "Default partitions": [
        *field("*/partitions/[123]", ABSENT, OK, "metadata", "created in version ?"),
        *field("*-default-partitions/count", 1, 4, "topic_creation", "created"),
        *field("*/num.partitions/value", "1", "4", "config_descriptions", "broker '1'")],
}
