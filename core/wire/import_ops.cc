#include "core/wire/import_ops.h"

#include <concepts>

#include "core/wire/fields.h"

namespace mortar::wire {
namespace {

template <class Given, class Wanted>
concept MaybeConst = std::same_as<const Given, const Wanted>;

// Each layout is declared once, for ImportWriter and ImportReader.
void import_fields(auto& io, MaybeConst<TopicId> auto& id) {
    io(id.value);
}
void import_fields(auto& io, MaybeConst<PartitionKey> auto& key) {
    io(key.topic_id, key.partition.value);
}
void import_fields(auto& io, MaybeConst<MirrorRange> auto& range) {
    io(range.key, range.offset, range.span, range.batch);
}
void import_fields(auto& io, MaybeConst<MirrorOffset> auto& offset) {
    io(offset.key, offset.offset, offset.metadata);
}
void import_fields(auto& io, MaybeConst<MirrorAge> auto& age) {
    io(age.age_ms, age.ends);
}
void import_fields(auto&, MaybeConst<ListMirrors> auto&) {}
void import_fields(auto& io, MaybeConst<DescribeMirror> auto& request) {
    io(request.topic);
}
void import_fields(auto& io, MaybeConst<DeclareMirror> auto& request) {
    io(request.topic, request.topic_id, request.source, request.partition_count, request.settings);
}
void import_fields(auto& io, MaybeConst<AppendToMirrors> auto& request) {
    io(request.ranges);
}
void import_fields(auto& io, MaybeConst<ReadMirror> auto& request) {
    io(request.key, request.offset, request.bytes_max);
}
void import_fields(auto& io, MaybeConst<TrimMirror> auto& request) {
    io(request.topic_id, request.starts);
}
void import_fields(auto& io, MaybeConst<CommitMirrorOffsets> auto& request) {
    io(request.group, request.may_rewind, request.offsets);
}
void import_fields(auto& io, MaybeConst<StopMirror> auto& request) {
    io(request.topic_id, request.fault);
}
void import_fields(auto& io, MaybeConst<PromoteMirror> auto& request) {
    io(request.topic_id, request.ends, request.ages);
}
void import_fields(auto& io, MaybeConst<ListMirrorGroups> auto& request) {
    io(request.after);
}
void import_fields(auto& io, MaybeConst<DeleteMirrorOffsets> auto& request) {
    io(request.group, request.keys);
}
void import_fields(auto& io, MaybeConst<MirrorReport> auto& report) {
    io(report.topic_id, report.source_ends, report.problem);
}
void import_fields(auto& io, MaybeConst<ImportedAcl> auto& acl) {
    io(acl.user, acl.host, acl.resource_type, acl.is_prefix, acl.name, acl.operation,
       acl.is_denial);
}
void import_fields(auto& io, MaybeConst<ReportMirrors> auto& request) {
    io(request.valid_ms, request.reports);
}
void import_fields(auto& io, MaybeConst<PreviewPromotion> auto& request) {
    io(request.topic_id);
}
void import_fields(auto& io, MaybeConst<ListGroupOffsets> auto& request) {
    io(request.after, request.only_moved);
}
void import_fields(auto& io, MaybeConst<ReplaceMirrorOffsets> auto& request) {
    io(request.group, request.offsets);
}
void import_fields(auto& io, MaybeConst<RehearsePromotion> auto& request) {
    io(request.promotion);
}
void import_fields(auto&, MaybeConst<ListLogins> auto&) {}
void import_fields(auto& io, MaybeConst<ImportAcls> auto& request) {
    io(request.adds, request.acls);
}
void import_fields(auto& io, MaybeConst<GroupOffsetList::Offset> auto& offset) {
    io(offset.partition, offset.offset, offset.origin.code);
}
void import_fields(auto& io, MaybeConst<GroupOffsetList::Topic> auto& topic) {
    io(topic.topic_id, topic.offsets);
}
void import_fields(auto& io, MaybeConst<GroupOffsetList::Group> auto& group) {
    io(group.name, group.has_members, group.uses_other_topics, group.topics);
}
void import_fields(auto& io, MaybeConst<GroupOffsetList> auto& list) {
    io(list.groups, list.next_after);
}
void import_fields(auto& io, MaybeConst<LoginList> auto& list) {
    io(list.acl_count, list.token_count, list.users);
}
void import_fields(auto& io, MaybeConst<AclState> auto& state) {
    io(state.exists, state.refusal);
}
void import_fields(auto& io, MaybeConst<Promotion> auto& promotion) {
    io(promotion.is_recorded, promotion.is_rehearsal, promotion.end_sum, promotion.ends);
}
void import_fields(auto& io, MaybeConst<MirrorGroup> auto& group) {
    io(group.name, group.topic_ids);
}
void import_fields(auto& io, MaybeConst<MirrorGroupList> auto& list) {
    io(list.groups, list.next_after);
}
void import_fields(auto& io, MaybeConst<MirrorList> auto& list) {
    io(list.free_bytes, list.topics, list.action_count, list.group_free_bytes);
}
void import_fields(auto& io, MaybeConst<MirrorState> auto& state) {
    io(state.topic_id, state.is_mirror, state.source, state.fault, state.created_unix_ms,
       state.starts, state.ends, state.promotion, state.is_compacted);
}

class ImportWriter {
  public:
    explicit ImportWriter(ByteVector& bytes) : out_(bytes) {}
    void operator()(const auto&... fields) { (write(fields), ...); }

  private:
    void write(bool flag) { out_.u8(flag ? 1 : 0); }
    void write(std::uint16_t number) { out_.u16(number); }
    void write(std::uint32_t number) { out_.u32(number); }
    void write(std::uint64_t number) { out_.u64(number); }
    void write(const std::string& text) {
        out_.u16(length16(text.size(), INT16_MAX));
        out_.bytes(as_byte_span(text));
    }
    void write(const ByteVector& bytes) {
        out_.u32(length32(bytes.size(), MAX_FRAME_LEN));
        out_.bytes(bytes);
    }
    void write(const TopicSettings& settings) { encode_settings(out_, settings); }
    template <class Item>
    void write(const std::vector<Item>& list) {
        out_.u16(length16(list.size(), IMPORT_LIST_COUNT_MAX));
        for (const Item& item : list)
            write(item);
    }
    void write(const auto& structure) { import_fields(*this, structure); }

    ByteWriter out_;
};

class ImportReader {
  public:
    explicit ImportReader(FieldReader& in) : in_(in) {}
    void operator()(auto&... fields) { (read(fields), ...); }

  private:
    void read(bool& flag) { flag = in_.one_of("flag", std::uint8_t{1}) != 0; }
    void read(std::uint16_t& number) { number = in_.u16("number"); }
    void read(std::uint32_t& number) { number = in_.u32("number"); }
    void read(std::uint64_t& number) { number = in_.u64("number"); }
    void read(std::string& text) {
        text = in_.text("text", in_.length<std::uint16_t>("text_len", INT16_MAX));
    }
    void read(ByteVector& bytes) {
        ByteWriter(bytes).bytes(in_.bytes("batch", in_.u32("batch_len")));
    }
    void read(TopicSettings& settings) {
        const std::size_t bytes = in_.remaining();
        ByteReader rest(FieldReader(in_).bytes("settings", bytes));
        settings = decode_settings(rest);
        if (rest.failed()) return in_.fail("settings", "they are out of order, or too long");
        (void)in_.bytes("settings", bytes - rest.remaining());
    }
    template <class Item>
    void read(std::vector<Item>& list) {
        const std::size_t count = in_.length<std::uint16_t>("count", IMPORT_LIST_COUNT_MAX);
        while (list.size() < count && !in_.has_failed())
            read(list.emplace_back());
    }
    void read(auto& structure) { import_fields(*this, structure); }

    FieldReader& in_;
};

ByteVector encode_import_result(const auto& result) {
    ByteVector bytes;
    ImportWriter{bytes}(result);
    return bytes;
}

template <class Decoded>
Result<Decoded> decode_import_result(ByteSpan bytes) {
    FieldReader in("IMPORT result", bytes);
    Decoded result;
    ImportReader{in}(result);
    MORTAR_TRY(in.finish_with_tail(true));
    return result;
}

template <std::size_t INDEX = std::variant_size_v<ImportRequest> - 1>
ImportRequest empty_import_request(std::size_t action) {
    if constexpr (INDEX > 0) {
        if (action < INDEX) return empty_import_request<INDEX - 1>(action);
    }
    return ImportRequest(std::in_place_index<INDEX>);
}

}  // namespace

void encode(ByteVector& out, const ImportRequest& request) {
    ByteVector payload{static_cast<std::byte>(request.index())};
    std::visit(ImportWriter(payload), request);
    FrameWriter(out, Op::IMPORT, 0, payload.size()).finish_with_body(payload);
}

Result<ImportRequest> decode_import_request(ByteSpan payload) {
    constexpr std::uint8_t LAST_ACTION = std::variant_size_v<ImportRequest> - 1;
    FieldReader in("IMPORT", payload);
    ImportRequest request = empty_import_request(in.one_of("action", LAST_ACTION));
    std::visit(ImportReader(in), request);
    MORTAR_TRY(in.finish(true));
    return request;
}

ByteVector encode_result(const MirrorList& result) {
    return encode_import_result(result);
}

ByteVector encode_result(const MirrorGroupList& result) {
    return encode_import_result(result);
}

ByteVector encode_result(const MirrorState& result) {
    return encode_import_result(result);
}

ByteVector encode_result(const std::vector<MirrorRange>& result) {
    return encode_import_result(result);
}

ByteVector encode_result(const GroupOffsetList& result) {
    return encode_import_result(result);
}

ByteVector encode_result(const LoginList& result) {
    return encode_import_result(result);
}

ByteVector encode_result(const std::vector<AclState>& result) {
    return encode_import_result(result);
}

ByteVector encode_starts(const std::vector<std::uint64_t>& result) {
    return encode_import_result(result);
}

Result<MirrorList> decode_mirror_list(ByteSpan result) {
    return decode_import_result<MirrorList>(result);
}

Result<MirrorGroupList> decode_mirror_groups(ByteSpan result) {
    return decode_import_result<MirrorGroupList>(result);
}

Result<MirrorState> decode_mirror_state(ByteSpan result) {
    return decode_import_result<MirrorState>(result);
}

Result<GroupOffsetList> decode_group_offsets(ByteSpan result) {
    return decode_import_result<GroupOffsetList>(result);
}

Result<LoginList> decode_logins(ByteSpan result) {
    return decode_import_result<LoginList>(result);
}

Result<std::vector<AclState>> decode_acl_states(ByteSpan result) {
    return decode_import_result<std::vector<AclState>>(result);
}

Result<std::vector<std::uint64_t>> decode_starts(ByteSpan result) {
    return decode_import_result<std::vector<std::uint64_t>>(result);
}

Result<std::vector<MirrorRange>> decode_mirror_ranges(ByteSpan result) {
    return decode_import_result<std::vector<MirrorRange>>(result);
}

}  // namespace mortar::wire
