#include "io-real/client/group_settings.h"

// Applications that build the client from source have Boost, but not the broker's JSON library.
#define BOOST_BIND_GLOBAL_PLACEHOLDERS  // or Boost 1.74 warns of its own include
#include <boost/property_tree/json_parser.hpp>
#include <sstream>

namespace mortarmq {

mortar::Result<std::map<std::string, std::string>> parse_group_settings(mortar::ByteSpan json) {
    namespace tree = boost::property_tree;
    std::istringstream text{std::string(mortar::as_string_view(json))};
    std::map<std::string, std::string> settings;
    try {
        tree::ptree root;
        tree::read_json(text, root);
        for (const auto& [key, each] : root.get_child("settings"))
            settings[each.get_child("name").data()] = each.get_child("value").data();
    } catch (const tree::ptree_error& error) {
        return mortar::make_error(mortar::ErrorCode::MALFORMED_PAYLOAD,
                                  std::string("the response has no settings: ") + error.what());
    }
    return settings;
}

}  // namespace mortarmq
