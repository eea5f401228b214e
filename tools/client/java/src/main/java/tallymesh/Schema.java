package tallymesh;

import java.util.*;
import java.util.concurrent.ConcurrentHashMap;

/** The types of tables and actions, from /v1/tables and /v1/contracts. Any thread. */
final class Schema {
  final long createdMs = Client.nowMs();
  private final Map<String, Object> tables = new HashMap<>(), actions = new HashMap<>();
  private final Map<String, Table> parsed = new ConcurrentHashMap<>();

  Schema(Object tableList, Object contractList) {
    for (Object table : Json.list(tableList)) tables.put(Json.text(table, "table"), table);
    for (Object contract : Json.list(contractList))
      for (Object action : Json.list(contract, "actions"))
        actions.put(Json.text(contract, "contract") + "." + Json.text(action, "action"), Json.map(action).get("params"));
  }

  Table table(String name) {
    if (!tables.containsKey(name))
      throw new InvalidValueException("unknown_table", "there is no table '" + name + "', or the account has no right to it");
    return parsed.computeIfAbsent(name, each -> new Table(tables.get(each)));
  }

  Type parameters(String action) {
    if (!actions.containsKey(action)) throw new InvalidValueException("unknown_action", "there is no action '" + action + "'");
    return Type.record(actions.get(action));
  }

  static final class Table {
    final String name;
    final Type fields;
    final List<Object> keyFields;

    Table(Object published) {
      name = Json.text(published, "table");
      fields = Type.record(Json.map(published).get("fields"));
      keyFields = Json.list(published, "key");
    }

    Map<String, Object> named(List<Object> names, List<Object> values) {
      if (values.size() != names.size())
        throw new InvalidValueException("malformed_arguments", name + " needs one value for each of " + names);
      Map<String, Object> row = new LinkedHashMap<>();
      for (int i = 0; i < names.size(); i++) row.put((String) names.get(i), values.get(i));
      return row;
    }
  }
}
