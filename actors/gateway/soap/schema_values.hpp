// XML Schema allows more forms of a value than the types of a contract: " +5 ", ".5", "1" for
// true, "24:00:00". Pure functions; any thread.
#pragma once

#include "contracts/model/contract.hpp"
#include "messages/text/xml.hpp"

namespace tallymesh::gateway::soap {

/// The element's value in the form that contracts take. An invalid value stays invalid.
std::string plain_text(const contracts::field& type, const text::xml_element& element);

/// The reverse, for a response.
std::string schema_text(const contracts::field& type, const value& content);

/// True if an attribute of the type xsd:boolean is there and true.
bool has_flag(const text::xml_element& element, std::string_view attribute);

} // namespace tallymesh::gateway::soap
