#include "tools/tables/source/xlsx/sheet.hpp"

#include <algorithm>

namespace tallymesh::tally::xlsx {

namespace {

constexpr std::uint64_t max_sheet_bytes = 8ULL << 30;
constexpr std::size_t max_spans = 1 << 20;
constexpr std::uint32_t max_column = 16'384;

std::optional<cell_place> parse_place(std::string_view name) {
  cell_place out;
  for (; !name.empty() && name[0] >= 'A' && name[0] <= 'Z' && out.column <= max_column;
       name.remove_prefix(1))
    out.column = 26 * out.column + static_cast<std::uint32_t>(name[0] - 'A' + 1);
  out.row = parse_number<std::uint32_t>(name).value_or(0);
  if (out.row == 0 || out.column == 0 || out.column > max_column) return std::nullopt;
  return out;
}

/// Such as "A2:B5". Nothing for a single cell.
std::optional<cell_range> parse_range(std::string_view name) {
  const auto colon = name.find(':');
  if (colon == name.npos) return std::nullopt;
  const auto first = parse_place(name.substr(0, colon));
  const auto last = parse_place(name.substr(colon + 1));
  if (!first || !last) return std::nullopt;
  return cell_range{*first, *last};
}

constexpr auto too_large_row = "the row is larger than 256 KiB";

} // namespace

std::string column_letters(std::uint32_t column) {
  std::string letters;
  for (auto rest = column; rest > 0; rest = (rest - 1) / 26)
    letters.insert(0, 1, static_cast<char>('A' + (rest - 1) % 26));
  return letters;
}

result<std::unique_ptr<sheet_reader>>
sheet_reader::open(const package& parts, const book& shared, const std::string& part) {
  auto out = std::make_unique<sheet_reader>(shared);
  auto* const self = out.get();
  TALLYMESH_TRY(self->xml_, parts.read(part, max_sheet_bytes));
  self->xml_->on_start = [self](const element& tag) { self->start(tag); };
  self->xml_->on_end = [self](std::string_view name) { self->end(name); };
  self->xml_->on_text = [self](std::string_view name, std::string_view piece) {
    auto& value = self->cell_.value;
    // A value stops growing once it is too long for a row; `end_cell` then refuses the row.
    if (name == "v" && value && value->size() <= text::row_limits::max_row_bytes)
      *value += piece;
    self->inlined_.add(name, piece);
  };
  return out;
}

result<void> sheet_reader::read_merges(const package& parts, const std::string& part) {
  TALLYMESH_TRY(const auto xml, parts.read(part, max_sheet_bytes));
  xml->on_start = [&](const element& tag) {
    if (tag.name != "mergeCell") return;
    if (const auto range = parse_range(tag.attribute("ref")))
      ahead_.emplace(range->first, span{.range = *range, .value = {}, .is_formula = false});
    if (ahead_.size() > max_spans) xml->stop(errc::too_large, "too many merged cells");
  };
  return xml->parse_all();
}

void sheet_reader::start(const element& tag) {
  if (tag.name == "c") {
    start_cell(tag);
  } else if (tag.name == "v") {
    cell_.value.emplace();
  } else if (tag.name == "f") {
    cell_.has_formula = true;
    // Each cell of a shared formula has this element, but only the first one of an array.
    if (tag.attribute("t") != "shared") formula_range_ = parse_range(tag.attribute("ref"));
  } else if (tag.name == "row") {
    row_ = {};
    row_.number = parse_number<std::uint32_t>(tag.attribute("r")).value_or(0);
    column_ = 0;
  }
  inlined_.start(tag);
}

/// A row or cell without its place follows the one before it.
void sheet_reader::start_cell(const element& tag) {
  cell_ = {.type = std::string(tag.attribute("t")),
           .style = std::string(tag.attribute("s")),
           .value = {},
           .inlined = {},
           .has_formula = false};
  formula_range_.reset();
  const auto name = tag.attribute("r");
  const auto place = name.empty() ? cell_place{row_.number, column_ + 1} : parse_place(name);
  if (place && row_.number == 0) row_.number = place->row;
  if (!place || place->row != row_.number || place->column <= column_)
    row_.problem = "the cells of the row are not in order";
  else
    column_ = place->column;
}

void sheet_reader::end(std::string_view name) {
  inlined_.end(name);
  if (name == "is") cell_.inlined = inlined_.take();
  if (name == "c") end_cell();
  if (name != "row") return;
  if (row_.number == 0) row_.number = last_row_ + 1;
  if (row_.number <= last_row_)
    return xml_->stop(errc::malformed, "row " + std::to_string(row_.number) + " follows row "
                                           + std::to_string(last_row_));
  last_row_ = row_.number;
  parsed_.push_back(std::exchange(row_, {}));
}

void sheet_reader::end_cell() {
  if (!cell_.value && !cell_.inlined && !cell_.has_formula) return;
  // If an array formula was never calculated, the other cells of its range would pass for
  // blank. As a span, they get the problem of this cell.
  if (formula_range_ && book_.lacks_result(cell_))
    ahead_.insert_or_assign(formula_range_->first,
                            span{.range = *formula_range_, .value = {}, .is_formula = true});
  if (ahead_.size() > max_spans) return xml_->stop(errc::too_large, "too many array formulas");
  row_.bytes += cell_.type.size() + cell_.style.size() + (cell_.value ? cell_.value->size() : 0)
                + (cell_.inlined ? cell_.inlined->size() : 0);
  if (row_.bytes > text::row_limits::max_row_bytes)
    row_.problem = too_large_row;
  else if (row_.cells.size() == max_column)
    row_.problem = "the row has too many cells";
  else
    row_.cells.emplace_back(column_, std::exchange(cell_, {}));
}

sheet_row sheet_reader::resolve(const stored_row& stored) {
  sheet_row out{stored.number, {}, stored.problem};
  current_row_ = stored.number;
  std::size_t bytes = 0;
  for (const auto& [column, cell] : stored.cells) {
    auto value = book_.value(cell);
    if (value.text.empty()) continue;
    bytes += value.text.size();
    if (bytes > text::row_limits::max_row_bytes) {
      out.problem = too_large_row;
      break;
    }
    if (auto found = ahead_.extract({stored.number, column})) {
      auto& begun = found.mapped();
      begun.value = value;
      // Spans do not overlap, so all others in these columns have ended.
      begun_.erase(begun_.lower_bound(column),
                   begun_.upper_bound(std::max(column, begun.range.last.column)));
      begun_.emplace(column, std::move(begun));
    }
    out.cells.emplace(column, std::move(value));
  }
  return out;
}

result<std::optional<sheet_row>> sheet_reader::next() {
  while (!parsed_.empty() || !is_parsed_) {
    if (parsed_.empty()) {
      TALLYMESH_TRY(const bool more, xml_->parse_block());
      is_parsed_ = !more;
      continue;
    }
    auto row = resolve(parsed_.front());
    parsed_.pop_front();
    if (!row.cells.empty() || !row.problem.empty()) return std::optional(std::move(row));
  }
  return std::optional<sheet_row>();
}

const sheet_reader::span* sheet_reader::covering(std::uint32_t column) const {
  // Spans do not overlap, so only the last one that begins at or before the column can cover
  // it.
  const auto after = begun_.upper_bound(column);
  if (after == begun_.begin()) return nullptr;
  const auto& found = std::prev(after)->second;
  const auto& [first, last] = found.range;
  const bool covers = column <= last.column && current_row_ <= last.row;
  return covers && first != cell_place{current_row_, column} ? &found : nullptr;
}

} // namespace tallymesh::tally::xlsx
