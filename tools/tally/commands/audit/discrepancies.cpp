// `tally discrepancy`: differences that two nodes resolve.
#include "messages/base/clock.hpp"
#include "tools/common/operations.hpp"
#include "tools/tables/reconcile/table_snapshot.hpp"
#include "tools/tally/groups.hpp"

#include <algorithm>
#include <charconv>
#include <iostream>
#include <set>

namespace tallymesh::tally {

namespace {

constexpr auto all_discrepancies = "reconciliation.discrepancies";
const std::vector<std::string> discrepancy_states{"open", "answered", "corrected", "closed",
                                                  "withdrawn"};

struct discrepancy_options {
  gateway_options where;
  std::string id, answer, note, state, party, older_than;
  std::vector<std::string> operations;
  bool all = false;
};

bool has_ended(const json::value& discrepancy) {
  return text_at(discrepancy, "state") == "closed"
         || text_at(discrepancy, "state") == "withdrawn";
}

/// The node that must act next; empty if the discrepancy has ended. "from" has opened it, and
/// "to" was asked. The field "agreed" names the side that has agreed to close it. It is the
/// turn of the asked node until that node has agreed.
std::string waits_for(const json::value& discrepancy) {
  return has_ended(discrepancy)
             ? ""
             : text_at(discrepancy, text_at(discrepancy, "agreed") == "to" ? "from" : "to");
}

result<std::int64_t> opened_before_ms(const std::string& age) {
  if (age.empty()) return INT64_MAX;
  std::uint32_t count = 0;
  const auto [unit, failure] = std::from_chars(age.data(), age.data() + age.size(), count);
  for (const auto& [name, minutes] : {std::pair{"m", 1}, {"h", 60}, {"d", 24 * 60}})
    if (failure == std::errc{} && std::string_view(unit) == name)
      return wall_clock_ms() - std::int64_t{count} * minutes * 60'000;
  return make_error(errc::bad_config, "--older-than is " + age.substr(0, 80)
                                          + ", expected a time such as 30m, 12h or 7d");
}

bool is_selected(const discrepancy_options& options, const json::value& discrepancy) {
  const auto& party = options.party;
  if (!party.empty() && text_at(discrepancy, "from") != party
      && text_at(discrepancy, "to") != party)
    return false;
  if (!options.state.empty()) return text_at(discrepancy, "state") == options.state;
  return options.all || !has_ended(discrepancy);
}

/// "in 3 h 5 min", or "late by 2 min 1 s".
cell due_text(const json::value& discrepancy) {
  const auto due = number_at(discrepancy, "due_ms");
  if (due == 0 || has_ended(discrepancy)) return cell::missing();
  const auto left = std::chrono::milliseconds(due - wall_clock_ms());
  if (left.count() >= 0) return "in " + duration_text(left);
  return {"late by " + duration_text(-left), colour::red};
}

exit_code run_list(const discrepancy_options& options, const invocation& args) {
  if (!options.state.empty() && std::ranges::count(discrepancy_states, options.state) == 0)
    return report(
        make_error(errc::bad_config, "--state must be one of " + joined(discrepancy_states)));
  const auto before_ms = opened_before_ms(options.older_than);
  if (!before_ms) return report(before_ms.error());
  const auto at = find_gateway(options.where);
  if (!at) return report(at.error());
  client::connection client(at->target);
  const auto all = list_table(client, all_discrepancies);
  if (!all) return report(all.error());
  json::array selected;
  std::vector<std::vector<cell>> lines;
  for (const auto& discrepancy : *all) {
    if (!is_selected(options, discrepancy) || number_at(discrepancy, "opened_ms") > *before_ms)
      continue;
    selected.push_back(discrepancy);
    lines.push_back(
        {text_at(discrepancy, "id"), text_at(discrepancy, "subject"),
         grouped(static_cast<std::uint64_t>(number_at(discrepancy, "rows"))),
         text_at(discrepancy, "cause"),
         text_at(discrepancy, "from") + " asks " + text_at(discrepancy, "to"),
         text_at(discrepancy, text_at(discrepancy, "state") == "answered" ? "answer" : "state"),
         waits_for(discrepancy),
         duration_text(
             std::chrono::milliseconds(wall_clock_ms() - number_at(discrepancy, "opened_ms"))),
         due_text(discrepancy)});
  }
  if (args.json())
    print_json(selected);
  else if (lines.empty() && args.output == output_format::table)
    std::cout << ((options.state + options.party + options.older_than).empty()
                      ? "no open discrepancies\n"
                      : "no such discrepancies\n");
  else
    print_table(std::cout,
                {{"id"},
                 {"table"},
                 {"rows", true},
                 {"cause"},
                 {"who"},
                 {"state"},
                 {"waits for"},
                 {"age"},
                 {"due"}},
                lines, args.output);
  return exit_code::ok;
}

void print_titled_lines(std::string_view title, std::string_view rest) {
  if (!rest.empty()) std::cout << '\n' << title << '\n';
  while (!rest.empty()) {
    const auto line = rest.substr(0, rest.find('\n'));
    rest.remove_prefix(std::min(line.size() + 1, rest.size()));
    std::cout << "  " << printable(line) << '\n';
  }
}

/// The discrepancy, with all pages of its rows.
result<api::discrepancy_details> read_discrepancy(client::connection& client,
                                                  const std::string& id) {
  TALLYMESH_TRY(auto whole, client.discrepancy(id));
  while (whole.next) {
    TALLYMESH_TRY(auto page, client.discrepancy(id, {{"after", *whole.next}}));
    std::ranges::move(page.rows, std::back_inserter(whole.rows));
    // A cursor that does not advance ends the loop, so that a faulty node cannot keep us here
    // by repeating it.
    if (page.next.value_or(0) <= *whole.next) page.next.reset();
    whole.next = page.next;
  }
  return whole;
}

/// One line for each field: the opener's value, and the chain's when it was compared and now.
void add_difference(const api::discrepancy_details::disputed_row& row,
                    std::vector<std::vector<cell>>& lines) {
  std::set<std::string> fields(row.hidden.begin(), row.hidden.end());
  for (const auto* values : {&row.attached.json, &row.compared.json, &row.current.json})
    if (values->is_object())
      for (const auto& field : values->get_object())
        fields.emplace(field.key());
  // A row without any field still gets one line, which shows its key.
  if (fields.empty()) fields.insert("");
  for (const auto& field : fields) {
    const auto value_in = [&](const json::value& values, const cell& otherwise) -> cell {
      if (values.is_null()) return "(no such row)";
      if (std::ranges::count(row.hidden, field) > 0) return "(hidden)";
      const auto* found = member(values, field);
      if (found == nullptr) return otherwise;
      return found->is_null() ? cell::missing() : shown(*found);
    };
    lines.push_back({row.key, field, value_in(row.attached.json, "(not attached)"),
                     value_in(row.compared.json, cell::missing()),
                     value_in(row.current.json, cell::missing())});
  }
}

void print_differences(const api::discrepancy_details& details) {
  const auto& discrepancy = details.discrepancy.json;
  const auto& rows = details.rows;
  std::vector<std::vector<cell>> lines;
  for (const auto& each : rows)
    add_difference(each, lines);
  std::cout << '\n';
  if (rows.empty()) {
    std::cout << "it names no rows that you may read\n";
    return;
  }
  print_table(std::cout,
              {{"key"},
               {"field"},
               {printable(text_at(discrepancy, "from")) + " has"},
               {"chain at height " + std::to_string(number_at(discrepancy, "height"))},
               {"chain now"}},
              lines);
  if (details.form)
    std::cout << "the values of that height are of an earlier version "
              << printable(form_text(*details.form)) << '\n';
  if (const auto more = number_at(discrepancy, "rows") - std::ssize(rows); more > 0)
    std::cout << "and " << grouped(more) << " more rows, which it does not name\n";
}

exit_code show_discrepancy(const discrepancy_options& options, const invocation& args) {
  const auto at = find_gateway(options.where);
  if (!at) return report(at.error());
  client::connection client(at->target);
  const auto details = read_discrepancy(client, options.id);
  if (!details) return report_absence(details.error());
  const auto* discrepancy = &details->discrepancy.json;
  if (args.json()) {
    auto whole = discrepancy->get_object();
    whole["differences"] = json_tree(details->rows);
    print_json(whole);
    return exit_code::ok;
  }
  std::vector<std::vector<cell>> lines;
  for (const auto& member : discrepancy->as_object()) {
    const std::string name(member.key());
    const bool is_time = name.ends_with("_ms");
    if (name != "keys" && name != "fields" && name != "corrections")
      lines.push_back({is_time ? name.substr(0, name.size() - 3) : name,
                       is_time ? time_text(number_at(*discrepancy, name))
                               : printable(shown(member.value()))});
  }
  print_table(std::cout, {{""}, {""}}, lines);
  print_differences(*details);
  print_titled_lines("correcting operations", text_at(*discrepancy, "corrections"));
  return exit_code::ok;
}

exit_code run_act(const discrepancy_options& options, const invocation& args,
                  const char* action) {
  json::object arguments{{"id", options.id}};
  if (!options.answer.empty()) arguments["answer"] = options.answer;
  if (!options.note.empty()) arguments["note"] = options.note;
  // The action takes all ids as one string of bytes, so their hexadecimal forms are joined
  // without a separator.
  std::string operations;
  for (const auto& each : options.operations)
    operations += each;
  if (!operations.empty()) arguments["operations"] = operations;
  return act(options.where, "reconciliation", action, std::move(arguments), args);
}

exit_code run_close(const discrepancy_options& options, const invocation& args) {
  const auto code = run_act(options, args, "close");
  // Closing needs both sides, so success does not mean that the discrepancy has ended. We read
  // it again, also after a refusal, to tell the user who must act next.
  const auto at = find_gateway(options.where);
  if (!at || code == exit_code::failed) return code;
  client::connection client(at->target);
  const auto discrepancy = find_fields(client, all_discrepancies, {options.id});
  if (discrepancy && *discrepancy && !has_ended(**discrepancy))
    std::cerr << "not closed yet: " << printable(waits_for(**discrepancy))
              << (text_at(**discrepancy, "state") == "open" ? " must answer first\n"
                                                            : " must close it, too\n");
  return code;
}

} // namespace

void add_discrepancies(command& program) {
  auto& group =
      program.add("discrepancy", "List, answer and close differences between organisations.",
                  {"tally discrepancy list", "tally discrepancy show ID",
                   "tally discrepancy answer ID ours_is_wrong --note 'typing error'",
                   "tally discrepancy close ID"});
  const auto listed = std::make_shared<discrepancy_options>();
  auto& list =
      group.add("list",
                "List the differences that your node has opened or was asked about.\n`tally "
                "reconcile --open` opens them.",
                {"tally discrepancy list",
                 "tally discrepancy list --state open --party coop --older-than 7d",
                 "tally discrepancy list --all -o json"});
  list.flag("--all", listed->all, "Also closed and withdrawn ones");
  list.option("--state", listed->state,
              "Only those in this state: " + joined(discrepancy_states));
  list.option("--party", listed->party, "Only those that this node has opened or was asked");
  list.option("--older-than", listed->older_than,
              "Only those of at least this age: 30m, 12h, 7d");
  listed->where.declare(list, /*with_node=*/true);
  list.on_listing([listed](const invocation& args) { return run_list(*listed, args); });

  const auto sub = [&](const char* name, const char* help, const char* example, auto run) {
    const auto options = std::make_shared<discrepancy_options>();
    auto& subcommand = group.add(name, help, {example});
    subcommand.argument("ID", options->id, "Id of the discrepancy");
    if (std::string_view(name) == "answer")
      subcommand.argument("ANSWER", options->answer,
                          "ours_is_wrong, yours_is_wrong or explained");
    if (std::string_view(name) == "link")
      subcommand.arguments("OPERATION", options->operations,
                           "Ids of up to 100 of your operations");
    if (std::string_view(name) == "answer" || std::string_view(name) == "withdraw"
        || std::string_view(name) == "close")
      subcommand.option("--note", options->note, "A sentence for the other side");
    options->where.declare(subcommand, /*with_node=*/true);
    subcommand.on_run([options, run](const invocation& args) { return run(*options, args); });
  };
  const auto acting = [](const char* action) {
    return [action](const discrepancy_options& options, const invocation& args) {
      return run_act(options, args, action);
    };
  };
  sub("show", "Show a discrepancy with the values that differ.", "tally discrepancy show ID",
      show_discrepancy);
  sub("take", "Say that you take care of it, for the node that was asked.",
      "tally discrepancy take ID --node coop", acting("take"));
  sub("answer", "Say who is wrong, for the node that was asked.",
      "tally discrepancy answer ID ours_is_wrong --node coop", acting("answer"));
  sub("link",
      "Name the operations that have corrected the rows.\n`tally store --corrects ID` does "
      "this for you.",
      "tally discrepancy link ID OPERATION", acting("link"));
  sub("withdraw", "End it without agreement, for the node that opened it.",
      "tally discrepancy withdraw ID", acting("withdraw"));
  sub("close", "Agree to close it. It is closed when both nodes agree.",
      "tally discrepancy close ID", run_close);
}

} // namespace tallymesh::tally
