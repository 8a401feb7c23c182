#include "core/session/group_handler.h"

namespace mortar {
namespace {

Result<ByteVector> json_result(const std::string& json) {
    if (json.size() > wire::MAX_OK_RESULT_LEN)
        return make_error(ErrorCode::QUOTA_EXCEEDED,
                          "the description exceeds 16 MiB: ask the admin port");
    const ByteSpan bytes = as_byte_span(json);
    return ByteVector(bytes.begin(), bytes.end());
}

}  // namespace

Result<ByteVector> serve_group_request(Fiber& fiber, GroupDirectory& groups, Caller& caller,
                                       const wire::GroupRequest& request) {
    using enum wire::GroupAction;
    const Permissions* viewer = caller.permissions();
    MORTAR_TRY(groups.load(fiber, request.kind));
    switch (request.action) {
        case LIST:
        case LIST_AFTER: {
            const auto after = request.action == LIST ? std::nullopt : std::optional(request.name);
            GroupPage page(wire::LIST_PAGE_COUNT_MAX);
            MORTAR_TRY(groups.list(fiber, request.kind, viewer, after,
                                   std::bind_front(&GroupPage::add, &page)));
            return json_result(page.finish());
        }
        case DESCRIBE: {
            const GroupReport group =
                MORTAR_TRY(groups.describe(fiber, request.kind, &caller, request.name));
            return json_result(
                group_details_json(group, viewer == nullptr || viewer->may_monitor()));
        }
        case SEEK: {
            GroupTarget target{request.topic_id, {}};
            for (const auto& [partition, sequence] : request.positions)
                target.positions.push_back({partition, sequence});
            MORTAR_TRY(groups.seek(fiber, request.kind, caller, request.name, target));
            return ByteVector();
        }
        case DELETE:
            MORTAR_TRY(groups.remove(fiber, request.kind, caller, request.name));
            return ByteVector();
    }
    MORTAR_UNREACHABLE();  // the decoder refuses other values
}

}  // namespace mortar
