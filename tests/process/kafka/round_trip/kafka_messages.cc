// The broker's side of round_trip_test.py. A message is a line `KEY VERSION request|response :HEX`.
//   kafka_messages sample    prints random messages of every version, each followed by its fields as PATH=VALUE
//   kafka_messages recode    decodes the messages of standard input, and prints them encoded again
#include <iostream>

#include "core/base/hash.h"
#include "core/kafka/protocol/apis.h"
#include "tests/unit/kafka/random_message.h"

namespace mortar::kafka {
namespace {

constexpr std::uint64_t SAMPLE_COUNT = 12;

class FieldPrinter final : public Fields {
  public:
    using Fields::Fields;

  private:
    struct Parent {
        std::string path;
        bool is_array = false;
        std::size_t count = 0;
    };

    std::string next_path() {
        if (parents_.empty()) return "";
        Parent& parent = parents_.back();
        return parent.path + "/" + (parent.is_array ? std::to_string(parent.count++) : name());
    }
    void print(const std::string& value) { std::cout << ' ' << next_path() << '=' << value; }

    bool on_boolean(bool value) override {
        print(value ? "true" : "false");
        return value;
    }
    std::int64_t on_integer(std::int64_t value, std::size_t) override {
        print(std::to_string(value));
        return value;
    }
    Uuid on_uuid(const Uuid& value) override {
        print(to_hex(value));
        return value;
    }
    NullableString on_string(NullableString value, bool is_nullable) override {
        print(is_nullable && !value ? "null" : to_hex(as_byte_span(value.value_or(""))));
        return value;
    }
    NullableBytes on_bytes(NullableBytes value, bool) override {
        print(value ? to_hex(*value) : "null");
        return value;
    }
    Count begin_array(Count count, bool is_nullable) override {
        parents_.push_back({next_path(), true});
        std::cout << ' ' << parents_.back().path << '='
                  << (is_nullable && !count ? "null" : std::to_string(count.value_or(0)));
        return count;
    }
    void end_array() override { parents_.pop_back(); }
    void begin_structure() override { parents_.push_back({next_path()}); }
    void end_structure() override { parents_.pop_back(); }
    bool on_presence(bool is_present) override {
        if (!is_present) print("null");
        return is_present;
    }
    bool begin_tag(std::uint32_t, bool is_present) override { return is_present; }

    std::vector<Parent> parents_;
};

const MessageType& type_of(const Api& api, std::string_view kind) {
    return kind == "request" ? api.request : api.response;
}

void print_message(const Api& api, std::int16_t version, std::string_view kind, void* message) {
    std::cout << static_cast<int>(api.key) << ' ' << version << ' ' << kind << " :"
              << to_hex(testing::encoded(api, type_of(api, kind), version, message));
}

void print_samples(const Api& api, std::int16_t version, std::string_view kind) {
    const MessageType& type = type_of(api, kind);
    for (std::uint64_t seed = 0; seed < SAMPLE_COUNT; ++seed) {
        // Encoding takes the record batches, so the message is made twice.
        print_message(api, version, kind, testing::RandomMessage(type, version, seed).get());
        FieldPrinter printer(version);
        type.visit(testing::RandomMessage(type, version, seed).get(), printer);
        std::cout << '\n';
    }
}

void recode(const Api& api, std::int16_t version, std::string_view kind, const std::string& hex) {
    ByteVector bytes;
    for (std::size_t at = 1; at < hex.size(); at += 2)
        bytes.push_back(static_cast<std::byte>(std::stoi(hex.substr(at, 2), nullptr, 16)));
    Reader in(bytes);
    in.set_encoding(api.encoding(version));
    const std::shared_ptr<void> message = type_of(api, kind).create();
    const std::string_view field = decode_message(type_of(api, kind), message.get(), version, in);
    if (in.failed() || in.remaining() > 0) {
        std::cout << "refused " << api.name << ' ' << version << ' ' << kind << " at " << field;
    } else {
        print_message(api, version, kind, message.get());
    }
    std::cout << '\n';
}

int run(std::string_view command) {
    if (command == "sample") {
        for (const Api& api : all_apis()) {
            for (std::int16_t version = api.version_min; version <= api.version_max; ++version) {
                print_samples(api, version, "request");
                print_samples(api, version, "response");
            }
        }
        return 0;
    }
    if (command != "recode") return 2;
    std::int16_t key = 0;
    std::int16_t version = 0;
    for (std::string kind, hex; std::cin >> key >> version >> kind >> hex;)
        recode(*find_api(ApiKey{key}), version, kind, hex);
    return 0;
}

}  // namespace
}  // namespace mortar::kafka

int main(int argc, char** argv) {
    return mortar::kafka::run(argc == 2 ? argv[1] : "");
}
