#include "core/kafka/protocol/fields.h"

namespace mortar::kafka {

void Fields::throttle_time(Versions versions) {
    ignored("ThrottleTimeMs", std::int32_t{0}, versions);
}

void Fields::status(Status& value, Versions with_message) {
    (*this)("ErrorCode", value.code);
    (*this)("ErrorMessage", value.message, with_message.nullable());
}

void Fields::on_batches(Batches& batches) {
    ByteVector joined;
    for (const FramePart& part : batches.parts) {
        ByteWriter(joined).bytes(part.owned);
        ByteWriter(joined).bytes(part.attached);
    }
    visit(joined);
    batches.parts.clear();
    if (!joined.empty()) batches.parts.push_back({std::move(joined)});
}

void Fields::visit(std::string_view& value) {
    const bool is_nullable = first_nullable_ != Versions::BY_TYPE && allows_null();
    value = on_string(is_nullable && value.empty() ? NullableString() : value, is_nullable)
                .value_or("");
}

void Fields::visit(std::string& value) {
    std::string_view view = value;
    visit(view);
    if (view != value) value = view;
}

void Fields::visit(NullableString& value) {
    value = on_string(value, allows_null());
}

void Fields::visit(std::optional<std::string>& value) {
    const NullableString view = on_string(value, allows_null());
    if (view != value) value = view;
}

void Fields::visit(ByteSpan& value) {
    value = on_bytes(value, false).value_or(ByteSpan());
}

void Fields::visit(ByteVector& value) {
    ByteSpan view = value;
    visit(view);
    if (view.data() != value.data()) value.assign(view.begin(), view.end());
}

void Fields::visit(NullableBytes& value) {
    value = on_bytes(value, allows_null());
}

}  // namespace mortar::kafka
