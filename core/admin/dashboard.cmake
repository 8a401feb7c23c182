# The dashboard is a page that the broker carries, with the hashes by which its policy names its script and its style.

# Sets NAME to the SHA-256, in base64, of what stands between <TAG> and </TAG> in the page; CMake itself only has hex.
function(hash_of_element page tag name)
  string(REGEX MATCH "<${tag}[^>]*>" opening "${page}")
  string(FIND "${page}" "${opening}" begin)
  string(FIND "${page}" "</${tag}>" end)
  string(LENGTH "${opening}" length)
  math(EXPR begin "${begin} + ${length}")
  math(EXPR length "${end} - ${begin}")
  string(SUBSTRING "${page}" ${begin} ${length} text)
  string(SHA256 hex "${text}")
  set(letters ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/)
  foreach(at RANGE 0 60 6)
    string(SUBSTRING "${hex}00" ${at} 6 three_bytes)
    foreach(shift 18 12 6 0)
      math(EXPR index "(0x${three_bytes} >> ${shift}) & 63")
      string(SUBSTRING ${letters} ${index} 1 letter)
      string(APPEND hash ${letter})
    endforeach()
  endforeach()
  string(REGEX REPLACE ".$" "=" hash ${hash})  # the byte that was added
  set(${name} ${hash} PARENT_SCOPE)
endfunction()

file(READ ${CMAKE_CURRENT_LIST_DIR}/dashboard.html MORTAR_PAGE)
hash_of_element("${MORTAR_PAGE}" script MORTAR_SCRIPT_SHA256)
hash_of_element("${MORTAR_PAGE}" style MORTAR_STYLE_SHA256)
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${CMAKE_CURRENT_LIST_DIR}/dashboard.html)

# The page's modules import those of the JavaScript client, so both keep their paths.
file(GLOB assets CONFIGURE_DEPENDS RELATIVE ${CMAKE_SOURCE_DIR} ${CMAKE_CURRENT_LIST_DIR}/page/* ${CMAKE_SOURCE_DIR}/tools/js/src/*.js)
foreach(asset ${assets})
  file(READ ${CMAKE_SOURCE_DIR}/${asset} text)
  string(APPEND MORTAR_ASSETS "    {\"/assets/${asset}\", R\"page(${text})page\"},\n")
  set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/${asset})
endforeach()
configure_file(${CMAKE_CURRENT_LIST_DIR}/dashboard_html.cc.in core/admin/dashboard_html.cc @ONLY)
target_sources(mortar_core_admin PRIVATE ${CMAKE_CURRENT_BINARY_DIR}/core/admin/dashboard_html.cc)
