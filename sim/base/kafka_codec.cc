#include "sim/base/kafka_codec.h"

#include <algorithm>

#include "core/kafka/protocol/fields.h"
#include "sim/image/image_reader.h"

namespace mortar::sim::kafka_wire {
namespace {

using Role = MessageKind::Role;

// Finds the lists of partitions in a message.
struct TopicFinder {
    std::int16_t message_version;
    std::vector<std::pair<std::string&, Uuid&>> found = {};

    std::int16_t version() const { return message_version; }
    void operator()(const auto&...) {}
    void ignored(const auto&...) {}
    void throttle_time(const auto&...) {}
    void status(const auto&...) {}
    void tagged(const auto&...) {}
    void structure(const char*, auto& value) { value.fields(*this); }
    void nullable_structure(const char* name, auto& value) {
        if (value) structure(name, *value);
    }
    void array(const char* name, auto& items, Versions, const auto& fields_of) {
        array(name, items, fields_of);
    }
    void array(const char* name, auto& items, const auto& fields_of) {
        if constexpr (requires { *items; }) {
            if (items) array(name, *items, fields_of);
        } else {
            for (auto& item : items) {
                if constexpr (requires { item.partitions; }) {
                    found.emplace_back(item.name, item.id);
                } else {
                    fields_of(item);
                }
            }
        }
    }
};

struct Declaration {
    void (*visit)(void* message, kafka::Fields& fields);
    void (*find_topics)(void* message, TopicFinder& finder) = nullptr;
};

template <class Message>
constexpr Declaration DECLARATION_OF{
    [](void* message, kafka::Fields& fields) {
        fields.structure("", *static_cast<Message*>(message));
    },
    []([[maybe_unused]] void* message, [[maybe_unused]] TopicFinder& finder) {
        if constexpr (kind_of<Message>().api->topic_ids_since != NEVER_BY_ID)
            static_cast<Message*>(message)->fields(finder);
    }};

// Null is read as empty.
void visit_user_data(kafka::Fields& f, ByteVector& user_data) {
    kafka::NullableBytes view = user_data;
    f("UserData", view);
    user_data = view ? ByteVector(view->begin(), view->end()) : ByteVector();
}

void visit_partitions(kafka::Fields& f, Topics<std::int32_t>& topics) {
    f.array("Topics", topics, [&](auto& topic) {
        f("Topic", topic.name);
        f("Partitions", topic.partitions);
    });
}

void visit_subscription(void* message, kafka::Fields& f) {
    auto& [topics, user_data, version, owned] = *static_cast<Subscription*>(message);
    f("Version", version);
    f("Topics", topics);
    visit_user_data(f, user_data);
    if (version >= 1) visit_partitions(f, owned);
}

void visit_assignment(void* message, kafka::Fields& f) {
    auto& [topics, user_data, version] = *static_cast<Assignment*>(message);
    f("Version", version);
    visit_partitions(f, topics);
    visit_user_data(f, user_data);
}

Declaration declaration_of(MessageKind kind) {
    if (kind.role == Role::SUBSCRIPTION) return {visit_subscription};
    if (kind.role == Role::ASSIGNMENT) return {visit_assignment};
    switch (kafka::ApiKey{kind.api->key}) {
#define MORTAR_KAFKA_API(name, key, ...)                                  \
    case kafka::ApiKey::key:                                              \
        return kind.role == Role::REQUEST ? DECLARATION_OF<name##Request> \
                                          : DECLARATION_OF<name##Response>;
#include "core/kafka/protocol/apis.def"
#undef MORTAR_KAFKA_API
    }
    std::unreachable();
}

// None in a version that names its topics.
auto topics_with_ids(MessageKind kind, void* message, int version) {
    TopicFinder finder{static_cast<std::int16_t>(version)};
    if (kind.api != nullptr && version >= kind.api->topic_ids_since)
        declaration_of(kind).find_topics(message, finder);
    return std::move(finder.found);
}

bool has_header_tags(MessageKind kind) {
    return kind.role != Role::RESPONSE || kind.api != &api::API_VERSIONS;
}

kafka::Encoding length_encoding(Encoding encoding) {
    return encoding.is_flexible ? kafka::Encoding::FLEXIBLE : kafka::Encoding::FIXED;
}

ByteVector encode_with_its_ids(MessageKind kind, void* message, Encoding encoding) {
    kafka::FrameParts frame;
    if (has_header_tags(kind)) kafka::Writer(frame.tail, length_encoding(encoding)).no_tags();
    kafka::encode_message({nullptr, declaration_of(kind).visit}, message,
                          static_cast<std::int16_t>(encoding.version), length_encoding(encoding),
                          frame);
    return std::move(frame.tail);
}

// The fields of responses that no model predicts. An empty name stands for every API.
constexpr std::pair<std::string_view, std::string_view> UNPREDICTED_FIELDS[] = {
    {"", " ErrorMessage ClientHost ClusterId "},
    {"AlterShareGroupOffsets", " TopicId "},
    {"ApiVersions", " MinVersion "},
    {"CreateTopics", " ReplicationFactor ReadOnly "},
    {"DeleteShareGroupOffsets", " TopicId "},
    {"DeleteTopics", " TopicId "},
    {"DescribeCluster", " Rack "},
    {"DescribeConfigs", " ReadOnly Synonyms ConfigType Documentation "},
    {"DescribeLogDirs", " LogDir TotalBytes UsableBytes "},
    {"DescribeQuorum", " LeaderEpoch HighWatermark LogEndOffset Observers Nodes "},
    {"DescribeShareGroupOffsets", " TopicId LeaderEpoch "},
    {"DescribeTransactions", " TransactionStartTimeMs "},
    {"Metadata", " IsrNodes OfflineReplicas ClusterAuthorizedOperations "},
    {"Produce", " LogStartOffset BatchIndexErrorMessage "},
    {"ShareAcknowledge", " AcquisitionLockTimeoutMs LeaderId LeaderEpoch NodeEndpoints "},
    {"ShareFetch",
     " AcquisitionLockTimeoutMs AcknowledgeErrorMessage LeaderId LeaderEpoch NodeEndpoints "},
    {"ShareGroupDescribe",
     " GroupEpoch AssignmentEpoch AssignorName RackId MemberEpoch AuthorizedOperations "},
};

// Different values print differently. Tagged fields are left out.
class MessagePrinter final : public kafka::Fields {
  public:
    MessagePrinter(MessageKind kind, int version, TopicIds ids)
        : Fields(static_cast<std::int16_t>(version)), ids_(std::move(ids)) {
        for (const auto& [api_name, names] : UNPREDICTED_FIELDS) {
            if (kind.role == Role::RESPONSE && (api_name.empty() || api_name == kind.api->name))
                hidden_names_ += names;
        }
    }
    const std::string& text() const { return text_; }

  private:
    bool on_boolean(bool value) override { return on_integer(value ? 1 : 0, 1) != 0; }
    bool on_presence(bool is_present) override { return on_boolean(is_present); }
    std::int64_t on_integer(std::int64_t value, std::size_t) override {
        print(std::to_string(value));
        return value;
    }
    Uuid on_uuid(const Uuid& id) override {
        print_bytes(ids_.empty() ? ByteSpan(id) : as_byte_span(ids_.name_of(id)));
        return id;
    }
    kafka::NullableString on_string(kafka::NullableString text, bool is_nullable) override {
        is_nullable && !text ? print("null") : print_bytes(as_byte_span(text.value_or("")));
        return text;
    }
    kafka::NullableBytes on_bytes(kafka::NullableBytes bytes, bool) override {
        print_bytes(bytes.value_or(ByteSpan()));
        return bytes;
    }
    Count begin_array(Count count, bool) override {
        print(count ? "[" : "null[");
        if (is_hidden()) ++hidden_depth_;
        return count;
    }
    void end_array() override {
        if (hidden_depth_ > 0) {
            --hidden_depth_;
            return;
        }
        if (text_.ends_with(';')) text_.pop_back();
        text_ += ']';
    }
    void end_structure() override {
        if (hidden_depth_ == 0) text_ += ';';
    }
    bool begin_tag(std::uint32_t, bool) override { return false; }

    bool is_hidden() const {
        return hidden_depth_ > 0 || hidden_names_.contains(" " + std::string(name()) + " ");
    }
    void print(const std::string& word) {
        if (is_hidden()) return;
        if (!text_.empty() && !text_.ends_with('[')) text_ += ' ';
        text_ += word;
    }
    void print_bytes(ByteSpan bytes) {
        constexpr std::size_t PRINTED_BYTES_MAX = 80;
        const std::string_view whole = as_string_view(bytes);
        std::string shown(whole.substr(0, PRINTED_BYTES_MAX));
        std::erase_if(shown, [](char each) { return each < ' ' || each > '~'; });
        if (shown != whole)
            shown +=
                '#' + std::to_string(payload_digest(nullptr, 0, bytes.data(), bytes.size()) >> 32);
        print('"' + shown + '"');
    }

    TopicIds ids_;
    std::string hidden_names_;
    int hidden_depth_ = 0;  // in arrays that are left out
    std::string text_;
};

}  // namespace

void TopicIds::learn(const std::string& name, Uuid id) {
    constexpr Uuid NO_ID = {};
    if (id == NO_ID) return;
    ids_[name] = id;
    names_[id] = name;
}

Uuid TopicIds::id_of(const std::string& name) const {
    const auto found = ids_.find(name);
    return found == ids_.end() ? Uuid() : found->second;
}

std::string TopicIds::name_of(Uuid id) const {
    const auto found = names_.find(id);
    return found == names_.end() ? "" : found->second;
}

Uuid make_uuid(std::int64_t high, std::int64_t low) {
    Uuid id{};
    store_be(id.data(), static_cast<std::uint64_t>(high));
    store_be(id.data() + sizeof(high), static_cast<std::uint64_t>(low));
    return id;
}

TopicIds invent_topic_ids(MessageKind kind, void* message, int version) {
    TopicIds ids;
    std::int64_t count = 0;
    for (const auto& [name, id] : topics_with_ids(kind, message, version)) {
        id = make_uuid(0, ++count);
        ids.learn(name, id);
    }
    return ids;
}

bool decode_erased(MessageKind kind, void* message, ByteSpan bytes, Encoding encoding,
                   Decoding decoding) {
    kafka::Reader in(bytes);
    in.set_encoding(length_encoding(encoding));
    if (has_header_tags(kind)) in.skip_tags();
    kafka::decode_message({nullptr, declaration_of(kind).visit}, message,
                          static_cast<std::int16_t>(encoding.version), in);
    if (in.failed() || in.remaining() > 0) return false;
    if (decoding == Decoding::EXACT &&
        !std::ranges::equal(encode_with_its_ids(kind, message, encoding), bytes))
        return false;
    for (const auto& [name, id] : topics_with_ids(kind, message, encoding.version)) {
        // The description of a group has both.
        if (!name.empty() && name != encoding.topic_ids->name_of(id)) return false;
        name = encoding.topic_ids->name_of(id);
    }
    return true;
}

ByteVector encode_erased(MessageKind kind, void* message, Encoding encoding) {
    for (const auto& [name, id] : topics_with_ids(kind, message, encoding.version))
        id = encoding.topic_ids->id_of(name);
    return encode_with_its_ids(kind, message, encoding);
}

std::string print_erased(MessageKind kind, void* message, int version) {
    MessagePrinter printer(kind, version, invent_topic_ids(kind, message, version));
    declaration_of(kind).visit(message, printer);
    return printer.text();
}

ByteVector request_frame(std::int16_t key, std::int16_t version, std::int32_t correlation_id,
                         ByteSpan body) {
    ByteVector frame;
    kafka::Writer header(frame);
    header.i32(0);  // the length
    header.i16(key);
    header.i16(version);
    header.i32(correlation_id);
    header.string(CLIENT_ID);
    ByteWriter(frame).bytes(body);
    store_be(frame.data(), static_cast<std::uint32_t>(frame.size() - sizeof(std::int32_t)));
    return frame;
}

}  // namespace mortar::sim::kafka_wire
