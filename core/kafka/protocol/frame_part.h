// A piece of a response: bytes of its own, followed by bytes that it borrows.
#pragma once

#include <memory>

#include "core/base/bytes.h"

namespace mortar::kafka {

struct FramePart {
    ByteVector owned;
    ByteSpan attached = {};
    std::shared_ptr<const void> owner = nullptr;  // of `attached`

    std::size_t size() const { return owned.size() + attached.size(); }
};

}  // namespace mortar::kafka
