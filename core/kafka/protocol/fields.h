// Fields visits the fields of one version of a Kafka message. Its subclasses decode and encode them.
//
// A message is a struct in core/kafka/protocol/messages. Its initializers are the defaults for versions that lack a field, and its
// function `fields` lists the fields in wire order, under Kafka's names:
//
//     f("Name", member, since(3));                        a number, bool, enum, string, bytes or Uuid, or an array of them
//     f.array("Name", items, [&](auto& item) { ... });    an array of structures
//     f.ignored("Name", std::int32_t{-1});                skipped in a request, constant in a response
//     f.tagged(0, optional, since(12), [&](auto& value) { ... });    last in its structure, in the order of the tags
//
// Tags that are not listed are skipped. `fields` is a template so that it is compiled only once, in apis.cc.
#pragma once

#include "core/kafka/protocol/messages/common.h"

namespace mortar::kafka {

class Fields {
  public:
    explicit Fields(std::int16_t version) : version_(version) {}
    virtual ~Fields() = default;
    Fields(const Fields&) = delete;
    Fields& operator=(const Fields&) = delete;

    std::int16_t version() const { return version_; }

    template <class Value>
    void operator()(const char* name, Value& value, Versions versions = {}) {
        if (enter(name, versions)) visit(value);
    }
    template <class Value>
    void ignored(const char* name, Value value, Versions versions = {}) {
        (*this)(name, value, versions);
    }
    // Requests are never throttled.
    void throttle_time(Versions versions = {});
    // ErrorCode, and ErrorMessage in the given versions.
    void status(Status& value, Versions with_message = {});

    void array(const char* name, auto& items, const auto& fields_of) {
        array(name, items, {}, fields_of);
    }
    void array(const char* name, auto& items, Versions versions, const auto& fields_of) {
        if (!enter(name, versions)) return;
        visit_items(items, [&](auto& item) {
            begin_structure();
            fields_of(item);
            end_structure();
        });
    }
    void structure(const char* name, auto& value) {
        enter(name, {});
        begin_structure();
        value.fields(*this);
        end_structure();
    }
    template <class Value>
    void nullable_structure(const char* name, std::optional<Value>& value) {
        enter(name, {});
        if (!on_presence(value.has_value())) return value.reset();
        structure(name, value ? *value : value.emplace());
    }
    template <class Value>
    void tagged(std::uint32_t tag, std::optional<Value>& value, Versions versions,
                const auto& field_of) {
        if (!has(versions) || !begin_tag(tag, value.has_value())) return;
        if (!value) value = Value();
        field_of(*value);
        end_tag();
    }

  protected:
    using Count = std::optional<std::size_t>;  // nothing: a null array

    // Of the current field.
    const char* name() const { return name_; }

    // Each gets the value that a field has, and returns the one that it shall have.
    virtual bool on_boolean(bool value) = 0;
    virtual std::int64_t on_integer(std::int64_t value, std::size_t bytes) = 0;
    virtual Uuid on_uuid(const Uuid& value) = 0;
    virtual NullableString on_string(NullableString value, bool is_nullable) = 0;
    virtual NullableBytes on_bytes(NullableBytes value, bool is_nullable) = 0;
    virtual Count begin_array(Count count, bool is_nullable) = 0;
    virtual bool on_presence(bool is_present) = 0;  // of a structure that can be null
    virtual bool begin_tag(std::uint32_t tag, bool is_present) = 0;

    // By default, they are visited as one field of bytes.
    virtual void on_batches(Batches& batches);
    virtual void end_array() {}
    virtual void end_tag() {}
    virtual void begin_structure() {}
    virtual void end_structure() {}

  private:
    bool has(Versions versions) const {
        return version_ >= versions.first && version_ <= versions.last;
    }
    bool enter(const char* name, Versions versions) {
        name_ = name;
        first_nullable_ = versions.first_nullable;
        return has(versions);
    }
    bool allows_null() const { return version_ >= first_nullable_; }

    template <class Number>
    void visit(Number& value) {
        static_assert(std::is_integral_v<Number> || std::is_enum_v<Number>);
        value = static_cast<Number>(on_integer(static_cast<std::int64_t>(value), sizeof(Number)));
    }
    void visit(bool& value) { value = on_boolean(value); }
    void visit(Uuid& value) { value = on_uuid(value); }
    void visit(Batches& value) { on_batches(value); }
    void visit(std::string_view& value);
    void visit(std::string& value);
    void visit(NullableString& value);
    void visit(std::optional<std::string>& value);
    void visit(ByteSpan& value);
    void visit(ByteVector& value);
    void visit(NullableBytes& value);
    template <class Item>
    void visit(std::vector<Item>& items) {
        visit_items(items, [this](Item& item) { this->visit(item); });
    }
    template <class Item>
    void visit(std::optional<std::vector<Item>>& items) {
        visit_items(items, [this](Item& item) { this->visit(item); });
    }

    template <class Item>
    void visit_items(std::vector<Item>& items, const auto& visit_item) {
        visit_each(items, begin_array(items.size(), false).value_or(0), visit_item);
    }
    template <class Item>
    void visit_items(std::optional<std::vector<Item>>& items, const auto& visit_item) {
        const Count count = begin_array(items ? Count(items->size()) : Count(), allows_null());
        visit_each(items ? *items : items.emplace(), count.value_or(0), visit_item);
        if (!count) items.reset();
    }
    template <class Item>
    void visit_items(LazyArray<Item>& items, const auto& visit_item) {
        if (!items.make) return visit_items(items.decoded, visit_item);
        begin_array(items.count, false);
        for (std::size_t i = 0; i < items.count; ++i) {
            Item item = items.make(i);
            visit_item(item);
        }
        end_array();
    }
    template <class Item>
    void visit_each(std::vector<Item>& items, std::size_t count, const auto& visit_item) {
        first_nullable_ = Versions::BY_TYPE;
        if (count != items.size()) std::vector<Item>(count).swap(items);
        for (Item& item : items)
            visit_item(item);
        end_array();
    }

    std::int16_t version_;
    const char* name_ = "";
    std::int16_t first_nullable_ = Versions::BY_TYPE;
};

}  // namespace mortar::kafka
