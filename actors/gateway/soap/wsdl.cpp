// The WSDL of a contract: version 1.1, document/literal wrapped, without imports, as all tools
// read it.
#include "actors/gateway/soap/answers.hpp"
#include "actors/gateway/soap/translation.hpp"

#include <algorithm>
#include <functional>

namespace tallymesh::gateway::soap {

namespace {

using contracts::field;
using text::xml_out;

std::string_view type_of(contracts::field_kind kind) {
  switch (kind) {
  case contracts::field_kind::int64:
    return "xsd:long";
  case contracts::field_kind::decimal:
  case contracts::field_kind::long_decimal:
    return "xsd:decimal";
  case contracts::field_kind::boolean:
    return "xsd:boolean";
  case contracts::field_kind::bytes:
    return "xsd:hexBinary";
  case contracts::field_kind::date:
    return "xsd:date";
  case contracts::field_kind::datetime:
  case contracts::field_kind::local_datetime:
    return "xsd:dateTime";
  case contracts::field_kind::float32:
    return "xsd:float";
  case contracts::field_kind::float64:
    return "xsd:double";
  case contracts::field_kind::uuid:
  case contracts::field_kind::json:
  case contracts::field_kind::text:
  case contracts::field_kind::one_of:
  case contracts::field_kind::list:
  case contracts::field_kind::record:
    break;
  }
  return "xsd:string";
}

class wsdl_writer {
public:
  wsdl_writer(const contracts::contract& contract, std::string& out)
      : contract_(contract), out_(out) {
    for (const auto& each : contract.actions)
      operations_.push_back(
          {each.name, each.doc, [&] { write_fields(each.params, each.labels); }, &each.labels});
    for (const auto& table : contract.tables) {
      const auto add = [&](bool allowed, std::string_view prefix, const std::string& doc,
                           std::function<void()> content = {}) {
        if (allowed) operations_.push_back({std::string(prefix) + table.name, doc, content});
      };
      add(!table.storers.empty(), store_prefix, "Stores a row, or changes it.", [&] {
        write_element("row", "tns:Row_" + table.name);
        write_expect(table, /*key_is_beside=*/false);
      });
      add(!table.deleters.empty(), delete_prefix, "Deletes a row.", [&] {
        write_key(table);
        write_expect(table, /*key_is_beside=*/true);
      });
      add(!table.readers.empty(), get_prefix, "Returns the row with this key.");
      add(!table.readers.empty(), list_prefix,
          "Returns rows, selected by the first fields of the key or of an index.");
    }
    operations_.push_back({std::string(transaction_operation),
                           "Performs up to 1000 steps in their order: all of them, or none."});
  }

  /// False if XML cannot carry one of its texts.
  bool write(const std::string& address) {
    const auto space = space_of(contract_.name);
    out_.open("wsdl:definitions")
        .attribute("name", contract_.name)
        .attribute("targetNamespace", space);
    out_.attribute("xmlns:wsdl", "http://schemas.xmlsoap.org/wsdl/");
    out_.attribute("xmlns:soap", "http://schemas.xmlsoap.org/wsdl/soap/");
    out_.attribute("xmlns:xsd", "http://www.w3.org/2001/XMLSchema")
        .attribute("xmlns:tns", space);
    out_.open("wsdl:types").open("xsd:schema").attribute("targetNamespace", space);
    out_.attribute("elementFormDefault", "qualified");
    write_common_types();
    for (const auto& each : contract_.tables)
      write_table(each);
    for (const auto& each : operations_) {
      // write_table has written the elements of Get and List. Those of Transaction follow
      // below.
      if (!each.write_content) continue;
      write_wrapper(each.name, each.write_content, each.labels);
      write_answer(each.name, "receipt", "Receipt");
    }
    write_transaction();
    out_.close().close();
    write_messages();
    write_port();
    write_binding();
    out_.open("wsdl:service").attribute("name", contract_.name);
    out_.open("wsdl:port").attribute("name", contract_.name + "_port");
    out_.attribute("binding", "tns:" + contract_.name + "_binding");
    out_.open("soap:address").attribute("location", address);
    out_.close().close().close().close();
    return out_.failed_element().empty();
  }

private:
  struct operation {
    std::string name, doc;
    std::function<void()> write_content = {}; ///< only of those that can be a step
    const contracts::label_map* labels = nullptr;
  };

  enum class occurs { once, optional, at_least_once, any_number };

  void write_element(std::string_view name, std::string_view type,
                     occurs count = occurs::once) {
    out_.open("xsd:element").attribute("name", name).attribute("type", type);
    if (count == occurs::optional || count == occurs::any_number)
      out_.attribute("minOccurs", "0");
    if (count == occurs::at_least_once || count == occurs::any_number)
      out_.attribute("maxOccurs", "unbounded");
    out_.close();
  }

  void write_label(const contracts::label_map* labels, const std::string& path) {
    if (labels == nullptr || !labels->contains(path)) return;
    out_.open("xsd:annotation");
    for (const auto& [language, text] : labels->at(path))
      out_.open("xsd:documentation")
          .attribute("xml:lang", language)
          .text(text::printable_in_xml(text))
          .close();
    out_.close();
  }

  enum class presence { required, optional, nillable };

  /// `parent`: the path of the record that has the field, with a dot.
  void write_field(const field& declared, presence occurrence,
                   const contracts::label_map& labels, const std::string& parent = "") {
    const bool is_list = declared.kind == contracts::field_kind::list;
    const auto& type = is_list ? declared.members.front() : declared;
    const auto path = parent + declared.name;
    out_.open("xsd:element").attribute("name", declared.name);
    if (type.choices.empty() && type.members.empty())
      out_.attribute("type", type_of(type.kind));
    if (occurrence != presence::required || is_list)
      out_.attribute("minOccurs",
                     occurrence == presence::required ? std::to_string(declared.min) : "0");
    if (is_list) out_.attribute("maxOccurs", std::to_string(declared.max));
    if (occurrence == presence::nillable) out_.attribute("nillable", "true");
    write_label(&labels, path);
    if (!type.members.empty())
      write_type({}, [&] { write_fields(type.members, labels, path + "."); });
    if (!type.choices.empty()) write_choices(type.choices, &labels, path + ".");
    out_.close();
  }

  void write_choices(const std::vector<std::string>& choices,
                     const contracts::label_map* labels, const std::string& parent,
                     std::string_view name = {}) {
    out_.open("xsd:simpleType");
    if (!name.empty()) out_.attribute("name", name);
    out_.open("xsd:restriction").attribute("base", "xsd:string");
    for (const auto& each : choices) {
      out_.open("xsd:enumeration").attribute("value", each);
      write_label(labels, parent + each);
      out_.close();
    }
    out_.close().close();
  }

  void write_fields(const std::vector<field>& all, const contracts::label_map& labels,
                    const std::string& parent = "") {
    for (const auto* each : in_declared_order(all))
      write_field(*each, each->optional ? presence::optional : presence::required, labels,
                  parent);
  }

  void write_type(std::string_view name, const std::function<void()>& content,
                  const contracts::label_map* labels = nullptr) {
    out_.open("xsd:complexType");
    if (!name.empty()) out_.attribute("name", name);
    write_label(labels, "");
    out_.open("xsd:sequence");
    content();
    out_.close().close();
  }

  void write_wrapper(const std::string& name, const std::function<void()>& content,
                     const contracts::label_map* labels = nullptr) {
    out_.open("xsd:element").attribute("name", name);
    write_type({}, content, labels);
    out_.close();
  }

  /// A step has one element: of this contract, or from the WSDL of another one.
  void write_transaction() {
    for (const auto& each : operations_)
      if (each.write_content) write_type("Step_" + each.name, each.write_content);
    write_type("Step", [&] {
      for (const auto& each : operations_)
        if (each.write_content)
          write_element(each.name, "tns:Step_" + each.name, occurs::optional);
      out_.open("xsd:any")
          .attribute("namespace", "##other")
          .attribute("processContents", "lax");
      out_.attribute("minOccurs", "0").close();
    });
    const std::string name(transaction_operation);
    write_wrapper(name, [&] { write_element("step", "tns:Step", occurs::at_least_once); });
    write_answer(name, "receipt", "Receipt");
  }

  void write_key(const contracts::table& table) {
    for (const auto number : table.key)
      write_field(table.fields[number], presence::required, table.labels);
  }

  /// `key_is_beside`: the fields of the key are siblings of these elements, as in a delete. If
  /// a field has the name of one of them, the element means that field, so we leave ours out.
  void write_expect(const contracts::table& table, bool key_is_beside) {
    // A condition needs the right to read, which nobody has in this table.
    if (table.readers.empty()) return;
    if (!key_is_beside || table.find_field(expect_element) == nullptr)
      write_element(expect_element, "tns:Expect_" + table.name, occurs::optional);
    if (!key_is_beside || table.find_field(expect_row_element) == nullptr)
      write_element(expect_row_element, "tns:RowPresence", occurs::optional);
  }

  void write_answer(const std::string& operation_name, std::string_view element,
                    const std::string& type) {
    write_wrapper(operation_name + "Response", [&] { write_element(element, "tns:" + type); });
  }

  void write_common_types() {
    write_type("Receipt", [&] {
      write_element("id", "xsd:string");
      write_element("status", "xsd:string");
      write_element("height", "xsd:long", occurs::optional);
      write_element("position", "xsd:long", occurs::optional);
      write_element("changes", "xsd:long", occurs::optional);
      write_element("event", "tns:Event", occurs::any_number);
      write_element("returned", "xsd:string", occurs::optional);
      write_element("erased", "xsd:boolean", occurs::optional);
    });
    write_type("Event", [&] {
      write_element("name", "xsd:string");
      write_element("value", "tns:EventValue", occurs::any_number);
    });
    out_.open("xsd:complexType").attribute("name", "EventValue").open("xsd:simpleContent");
    out_.open("xsd:extension").attribute("base", "xsd:string");
    out_.open("xsd:attribute").attribute("name", "name").attribute("type", "xsd:string");
    out_.close().close().close().close();
    // A type with a name of its own: Axis names its exception after it.
    write_type("Refusal", [&] {
      write_element("code", "xsd:string");
      write_element("reason", "xsd:string");
      write_element("id", "xsd:string", occurs::optional);
      write_element("height", "xsd:long", occurs::optional);
      write_element("step", "xsd:long", occurs::optional);
    });
    write_element("Refused", "tns:Refusal");
    write_choices({"absent", "present"}, nullptr, "", "RowPresence");
    write_type("LastChange", [&] {
      write_element("height", "xsd:long");
      write_element("time", "xsd:dateTime");
      write_element("author", "xsd:string");
    });
    if (!contract_.has_encrypted_fields()) return;
    write_type("EncryptedValue", [&] {
      write_element("field", "xsd:string");
      write_element("cause", "xsd:string");
    });
  }

  void write_table(const contracts::table& table) {
    const auto row = "Row_" + table.name, page = "Page_" + table.name;
    // A response leaves out hidden fields and values that the account cannot decrypt. Generated
    // clients reject a row that lacks a required element, so these fields are optional.
    auto fields = table.fields;
    for (const auto& [number, readers] : table.hidden)
      fields[number].optional = true;
    for (const auto& each : table.encrypted)
      fields[each.number].optional = true;
    const auto write_content = [&] {
      write_fields(fields, table.labels);
      if (!table.encrypted.empty())
        write_element(encrypted_element(table), "tns:EncryptedValue", occurs::any_number);
    };
    write_type(row, write_content, &table.labels);
    if (table.readers.empty()) return;
    write_type("Expect_" + table.name, [&] {
      // A condition names only the fields that it tests, so each can be left out. For an
      // optional field, nil expects that it has no value.
      for (const auto* each : in_declared_order(table.fields))
        write_field(*each, each->optional ? presence::nillable : presence::optional, {});
    });
    write_type(page, [&] {
      write_element("row", "tns:" + row, occurs::any_number);
      write_element("next", "xsd:string", occurs::optional);
      write_element("height", "xsd:long", occurs::optional);
      write_element(last_change_element, "tns:LastChange",
                    occurs::any_number); // one for each row
    });
    write_wrapper(std::string(get_prefix) + table.name, [&] {
      write_key(table);
      write_freshness(table);
    });
    write_answer(std::string(get_prefix) + table.name, "row", row);
    write_wrapper(std::string(list_prefix) + table.name, [&] {
      write_selection(table);
      write_freshness(table);
      if (table.find_field(last_change_element) == nullptr)
        write_element(last_change_element, "xsd:boolean", occurs::optional);
      if (table.find_field(descending_element) == nullptr)
        write_element(descending_element, "xsd:boolean", occurs::optional);
    });
    write_answer(std::string(list_prefix) + table.name, "page", page);
  }

  void write_freshness(const contracts::table& table) {
    for (const auto name : freshness_elements)
      if (is_freshness_element(table, name))
        write_element(name, name == "min_height" ? "xsd:long" : "xsd:string", occurs::optional);
  }

  /// All fields of the key and of indexes.
  void write_selection(const contracts::table& table) {
    for (const auto* field : in_declared_order(table.fields)) {
      const auto i = field - table.fields.data();
      const auto has = [&](const auto& fields) {
        return std::find(fields.begin(), fields.end(), i) != fields.end();
      };
      const auto& name = table.fields[i].name;
      // These two elements always control the page, so fields with their names cannot select.
      if (name == "limit" || name == "after") continue;
      if (has(table.key) || std::any_of(table.indexes.begin(), table.indexes.end(), has))
        write_field(*field, presence::optional, table.labels);
    }
    write_element("limit", "xsd:long", occurs::optional);
    write_element("after", "xsd:string", occurs::optional);
  }

  void write_message(const std::string& name, const std::string& part,
                     const std::string& element) {
    out_.open("wsdl:message").attribute("name", name);
    out_.open("wsdl:part").attribute("name", part).attribute("element", "tns:" + element);
    out_.close().close();
  }
  void write_messages() {
    for (const auto& each : operations_) {
      write_message(each.name, "parameters", each.name);
      write_message(each.name + "Response", "parameters", each.name + "Response");
    }
    write_message("Refused", "fault", "Refused");
  }

  void write_port() {
    out_.open("wsdl:portType").attribute("name", contract_.name + "_operations");
    for (const auto& each : operations_) {
      out_.open("wsdl:operation").attribute("name", each.name);
      if (!each.doc.empty())
        out_.element("wsdl:documentation", text::printable_in_xml(each.doc));
      out_.open("wsdl:input").attribute("message", "tns:" + each.name).close();
      out_.open("wsdl:output").attribute("message", "tns:" + each.name + "Response").close();
      out_.open("wsdl:fault").attribute("name", "Refused").attribute("message", "tns:Refused");
      out_.close().close();
    }
    out_.close();
  }

  void write_binding() {
    out_.open("wsdl:binding").attribute("name", contract_.name + "_binding");
    out_.attribute("type", "tns:" + contract_.name + "_operations");
    out_.open("soap:binding").attribute("style", "document");
    out_.attribute("transport", "http://schemas.xmlsoap.org/soap/http").close();
    for (const auto& each : operations_) {
      out_.open("wsdl:operation").attribute("name", each.name);
      out_.open("soap:operation").attribute("soapAction", each.name).close();
      for (const auto* direction : {"wsdl:input", "wsdl:output"})
        out_.open(direction).open("soap:body").attribute("use", "literal").close().close();
      out_.open("wsdl:fault").attribute("name", "Refused");
      out_.open("soap:fault").attribute("name", "Refused").attribute("use", "literal");
      out_.close().close().close();
    }
    out_.close();
  }

  const contracts::contract& contract_;
  xml_out out_;
  std::vector<operation> operations_;
};

} // namespace

result<response> describe(const contracts::contract& contract, const request& request) {
  response response;
  response.content_type = "text/xml; charset=utf-8";
  const auto address = (request.is_secure ? "https://" : "http://") + request.host + "/soap/"
                       + contract.name + "?digest=" + contract.source.hex();
  if (wsdl_writer(contract, response.body).write(address)) return response;
  return error{errc::internal,
               "the host's name, or a choice of a one_of in the contract, has a character that "
               "XML cannot carry; use the REST interface",
               "not_representable"};
}

} // namespace tallymesh::gateway::soap
