#include "actors/gateway/soap/message.hpp"

#include "actors/gateway/soap/adapter.hpp"
#include "actors/gateway/soap/schema_values.hpp"
#include "configs/xml/documents.hpp"
#include "messages/base/ascii.hpp"
#include "messages/base/digest.hpp"

#include <algorithm>
#include <sodium.h>

namespace tallymesh::gateway::soap {

namespace {

constexpr text::xml_limits message_limits{
    .bytes = 2 * 1024 * 1024, .depth = 24, .nodes = 4'000};

/// Whether it is a header of WS-Addressing, whose versions have different namespaces.
bool is_addressing(const text::xml_element& header) {
  return header.space.find("/addressing") != header.space.npos;
}

std::string password_of_basic(std::string_view authorization) {
  constexpr std::string_view scheme = "Basic ";
  if (!authorization.starts_with(scheme)) return {};
  authorization.remove_prefix(scheme.size());
  std::string plain(authorization.size(), '\0');
  std::size_t size = 0;
  if (sodium_base642bin(reinterpret_cast<unsigned char*>(plain.data()), plain.size(),
                        authorization.data(), authorization.size(), nullptr, &size, nullptr,
                        sodium_base64_VARIANT_ORIGINAL)
      != 0)
    return {};
  plain.resize(size);
  const auto colon = plain.find(':');
  return colon == plain.npos ? std::string() : plain.substr(colon + 1);
}

/// Whether the element only refers to another one, and says nothing about a value itself.
bool is_bare_reference(const text::xml_element& element) {
  return (element.attribute("href") != nullptr || element.attribute("ref") != nullptr)
         && element.children.empty() && trim(element.text).empty() && !has_flag(element, "nil");
}

/// A reference that leads to no value would be read as an empty element. That would clear an
/// optional field, or drop a condition.
result<void> check_references(const message& received, const text::xml_element& parent) {
  for (const auto& each : parent.children) {
    // `target` follows one reference. Its result is still a reference if the id is unknown, or
    // if the element with that id only refers to another one.
    if (is_bare_reference(received.target(each)))
      return make_error(errc::malformed, "the element " + each.name.substr(0, 64)
                                             + " refers to no value in the Body");
    TALLYMESH_CHECK(check_references(received, each));
  }
  return {};
}

} // namespace

std::string space_of(std::string_view contract) {
  return "urn:tallymesh:" + std::string(contract);
}

std::string token_of(const request& request) {
  if (!request.authorization.empty()) return password_of_basic(request.authorization);
  const auto root = text::parse_xml(
      request.body, configs::xml::charset_in(request.content_type), message_limits);
  const auto* at = root ? &*root : nullptr;
  for (const auto* name : {"Header", "Security", "UsernameToken", "Password"})
    at = at == nullptr ? nullptr : at->child(name);
  return at == nullptr ? std::string() : std::string(trim(at->text));
}

result<message> message::read(const request& request) {
  // A page of another site can make a browser send plain text or a form, with a password that
  // the browser remembers. For a type of XML, the browser would first ask us (CORS), and we do
  // not agree. It ignores the parameters of the type for this, so we must ignore them, too.
  const std::string_view type = request.content_type;
  if (type.substr(0, type.find(';')).find("xml") == type.npos)
    return make_error(errc::unsupported,
                      "the Content-Type must be text/xml or application/soap+xml");
  message out;
  TALLYMESH_TRY(out.root_,
                text::parse_xml(request.body, configs::xml::charset_in(request.content_type),
                                message_limits));
  const auto* body = out.root_.child("Body");
  if (out.root_.name != "Envelope" || body == nullptr
      || (out.root_.space != envelope_1_1 && out.root_.space != envelope_1_2))
    return make_error(errc::malformed,
                      "this is not an envelope of SOAP 1.1 or 1.2 with a Body");
  out.header_ = out.root_.child("Header");
  TALLYMESH_CHECK(out.check_header());
  out.collect(*body);
  TALLYMESH_CHECK(check_references(out, *body));
  // In rpc/encoded, the values that are referred to are children of the body too, and can come
  // before the operation. They have an id.
  for (const auto& each : body->children) {
    if (each.attribute("id") != nullptr) continue;
    if (out.operation_ != nullptr)
      return make_error(errc::malformed, "the Body contains more than one operation; send them "
                                         "as the steps of a Transaction, or one by one");
    out.operation_ = &each;
  }
  if (out.operation_ == nullptr)
    return make_error(errc::malformed, "the Body contains no operation");
  return out;
}

result<void> message::check_header() const {
  if (header_ == nullptr) return {};
  for (const auto& each : header_->children)
    if (has_flag(each, "mustUnderstand") && each.name != "Security" && !is_addressing(each))
      return error{errc::malformed,
                   "the node does not know the header " + each.name.substr(0, 64),
                   must_understand};
  return {};
}

void message::collect(const text::xml_element& element) {
  for (const auto& each : element.children) {
    if (const auto* id = each.attribute("id")) by_id_.emplace(*id, &each);
    collect(each);
  }
}

const text::xml_element& message::target(const text::xml_element& element) const {
  const auto* name = element.attribute("href"); // SOAP 1.1: "#1"
  if (name == nullptr) name = element.attribute("ref");
  if (name == nullptr) return element;
  const auto at = by_id_.find(std::string_view(*name).substr(name->starts_with('#') ? 1 : 0));
  return at == by_id_.end() ? element : *at->second;
}

bool message::is_encoded() const {
  for (const auto* each : {&root_, root_.child("Body"), operation_})
    if (const auto* style = each->attribute("encodingStyle");
        style != nullptr && !style->empty())
      return true;
  return false;
}

std::optional<operation_id> message::id() const {
  if (header_ == nullptr) return std::nullopt;
  for (const auto& each : header_->children) {
    if (each.name != "MessageID" || !is_addressing(each)) continue;
    const auto whole = trim(each.text);
    if (whole.empty()) break;
    std::string digits(whole.substr(whole.rfind(':') + 1)); // after "urn:uuid:"
    std::erase(digits, '-');
    if (const auto uuid = operation_id::from_hex(digits)) return uuid;
    // WS-Addressing allows any IRI, such as "urn:order:4711".
    const auto hashed = hash(digest_kind::request, as_bytes(whole));
    operation_id derived;
    std::copy_n(hashed.raw.begin(), derived.raw.size(), derived.raw.begin());
    return derived;
  }
  return std::nullopt;
}

bool uses_1_2(const request& request) {
  // This searches the bytes, because a request that cannot be parsed needs a fault in its
  // version, too.
  return request.content_type.starts_with("application/soap+xml")
         || request.body.find(envelope_1_2) != request.body.npos;
}

response answer_with(bool is_1_2, unsigned status,
                     const std::function<void(text::xml_out&)>& write) {
  response response;
  response.status = status;
  response.content_type =
      is_1_2 ? "application/soap+xml; charset=utf-8" : "text/xml; charset=utf-8";
  text::xml_out out(response.body);
  out.open("soap:Envelope").attribute("xmlns:soap", is_1_2 ? envelope_1_2 : envelope_1_1);
  out.open("soap:Body");
  write(out);
  out.close().close();
  return response;
}

} // namespace tallymesh::gateway::soap
