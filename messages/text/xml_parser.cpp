#include "messages/text/xml_parser.hpp"

#include <algorithm>
#include <expat.h>

namespace tallymesh::text {

xml_parser::xml_parser(const char* encoding, handlers receiver)
    : handlers_(std::move(receiver)),
      expat_(::XML_ParserCreateNS(encoding, separator), ::XML_ParserFree) {
  ::XML_SetUserData(expat_.get(), this);
  ::XML_SetElementHandler(
      expat_.get(),
      [](void* self, const char* name, const char** attributes) {
        static_cast<xml_parser*>(self)->handlers_.on_start(name, attributes);
      },
      [](void* self, const char* name) {
        static_cast<xml_parser*>(self)->handlers_.on_end(name);
      });
  ::XML_SetCharacterDataHandler(expat_.get(), [](void* self, const char* piece, int size) {
    static_cast<xml_parser*>(self)->handlers_.on_text({piece, static_cast<std::size_t>(size)});
  });
  ::XML_SetStartDoctypeDeclHandler(expat_.get(),
                                   [](void* self, const char*, const char*, const char*, int) {
                                     static_cast<xml_parser*>(self)->handlers_.on_doctype();
                                     static_cast<xml_parser*>(self)->stop();
                                   });
}

bool xml_parser::feed(std::string_view block, bool is_last) {
  return ::XML_Parse(expat_.get(), block.data(), static_cast<int>(block.size()), is_last)
         == XML_STATUS_OK;
}

void xml_parser::stop() { ::XML_StopParser(expat_.get(), XML_FALSE); }

std::string_view xml_parser::problem() const {
  return ::XML_ErrorString(::XML_GetErrorCode(expat_.get()));
}

// The Expat of Debian 13 prefers functions that have 64 bits on every processor, but that of
// Debian 12 lacks them. These have 64 bits on ours.
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wdeprecated-declarations"
std::uint64_t xml_parser::line() const { return ::XML_GetCurrentLineNumber(expat_.get()); }

std::size_t xml_parser::parsed_bytes() const {
  return static_cast<std::size_t>(
      std::max(::XML_GetCurrentByteIndex(expat_.get()), XML_Index{0}));
}
#pragma GCC diagnostic pop

} // namespace tallymesh::text
