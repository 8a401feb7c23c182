// Compiled alone, because resolv.h defines macros such as DELETE, QUERY and REFUSED.
#include "io-real/name_server.h"

#include <netdb.h>
#include <resolv.h>

#include <array>

namespace mortar {

bool name_server_denies(const std::string& host) {
    struct __res_state state {};
    if (res_ninit(&state) != 0) return false;
    state.retry = 1;
    state.retrans = 1;
    std::array<unsigned char, NS_PACKETSZ> response{};
    const int size =
        res_nsearch(&state, host.c_str(), ns_c_in, ns_t_a, response.data(), NS_PACKETSZ);
    const bool is_denied =
        size < 0 && (state.res_h_errno == HOST_NOT_FOUND || state.res_h_errno == NO_DATA);
    res_nclose(&state);
    return is_denied;
}

}  // namespace mortar
