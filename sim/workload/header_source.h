// header_source: draws the headers of one producer's messages, and whether a client stays on wire version 1.
#pragma once

#include <vector>

#include "core/env/rng.h"
#include "core/wire/headers.h"
#include "sim/base/params.h"

namespace mortar::sim {

class HeaderSource {
  public:
    HeaderSource(const Params& params, Rng rng);

    std::uint8_t wire_version() const { return wire_version_; }
    // Often none, and always with version 1.
    std::vector<wire::Header> next();

  private:
    Rng rng_;
    std::uint8_t wire_version_;
    std::uint64_t per_mille_;
};

std::uint8_t draw_wire_version(const Params& params, Rng& rng);

}  // namespace mortar::sim
