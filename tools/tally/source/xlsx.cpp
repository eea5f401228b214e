#include "tools/tally/source/xlsx.hpp"

#include "messages/base/bytes.hpp"

#include <algorithm>
#include <charconv>
#include <chrono>
#include <cmath>
#include <cstdio>
#include <cstring>
#include <expat.h>
#include <map>
#include <set>
#include <zip.h>

namespace tallymesh::tally {

namespace {

constexpr std::size_t part_bytes = 64 * 1024;

struct zip_closer {
  void operator()(zip_t* x) const { ::zip_discard(x); }
  void operator()(zip_file_t* x) const { ::zip_fclose(x); }
};
using archive = std::unique_ptr<zip_t, zip_closer>;

std::string_view attribute(const char** all, std::string_view name) {
  for (; *all != nullptr; all += 2)
    if (name == *all) return all[1];
  return {};
}

/// The attribute r:id. Its namespace differs between two versions of the format.
std::string_view relation_in(const char** all) {
  for (; *all != nullptr; all += 2)
    if (std::string_view(*all).ends_with("|id")) return all[1];
  return {};
}

/// Parses one XML file of the workbook in blocks.
class xml_part {
public:
  using on_start = std::function<void(std::string_view element, const char** attributes)>;
  using on_end = std::function<void(std::string_view element)>;
  using on_text = std::function<void(std::string_view text)>;

  xml_part(zip_t* from, std::string name, std::uint64_t max_bytes)
      : name_(std::move(name)), left_(max_bytes), file_(::zip_fopen(from, name_.c_str(), 0)),
        parser_(::XML_ParserCreateNS("UTF-8", '|')) {
    ::XML_SetUserData(parser_.get(), this);
    ::XML_SetElementHandler(
        parser_.get(),
        [](void* self, const char* element, const char** attributes) {
          static_cast<xml_part*>(self)->start(local_name(element), attributes);
        },
        [](void* self, const char* element) {
          static_cast<xml_part*>(self)->end(local_name(element));
        });
    ::XML_SetCharacterDataHandler(parser_.get(), [](void* self, const char* piece, int size) {
      static_cast<xml_part*>(self)->text({piece, static_cast<std::size_t>(size)});
    });
    // Workbooks have no DTD. Its entities could expand without end.
    ::XML_SetStartDoctypeDeclHandler(
        parser_.get(), [](void* self, const char*, const char*, const char*, int) {
          ::XML_StopParser(static_cast<xml_part*>(self)->parser_.get(), XML_FALSE);
        });
  }
  xml_part(const xml_part&) = delete;
  xml_part& operator=(const xml_part&) = delete;

  bool exists() const { return file_ != nullptr; }

  /// Parses another block. False at the end.
  result<bool> more() {
    char block[part_bytes];
    const auto size = ::zip_fread(file_.get(), block, sizeof block);
    if (size < 0) return make_error(errc::malformed, name_ + " is damaged");
    if (static_cast<std::uint64_t>(size) > left_)
      return make_error(errc::too_large, name_ + " is too large");
    left_ -= static_cast<std::uint64_t>(size);
    if (::XML_Parse(parser_.get(), block, static_cast<int>(size), size == 0) != XML_STATUS_OK)
      return make_error(errc::malformed,
                        name_ + ": " + ::XML_ErrorString(::XML_GetErrorCode(parser_.get())));
    return size > 0;
  }
  result<void> all() {
    for (;;) {
      TALLYMESH_TRY(const bool any, more());
      if (!any) return {};
    }
  }

  on_start start = [](std::string_view, const char**) {};
  on_end end = [](std::string_view) {};
  on_text text = [](std::string_view) {};

private:
  struct parser_closer {
    void operator()(XML_ParserStruct* x) const { ::XML_ParserFree(x); }
  };
  static std::string_view local_name(std::string_view name) {
    return name.substr(name.rfind('|') + 1);
  }

  std::string name_;
  std::uint64_t left_;
  std::unique_ptr<zip_file_t, zip_closer> file_;
  std::unique_ptr<XML_ParserStruct, parser_closer> parser_;
};

/// All texts that cells refer to, in one piece.
class shared_texts {
public:
  result<void> read(zip_t* from) {
    xml_part part(from, "xl/sharedStrings.xml", xlsx_limits::max_part_bytes);
    if (!part.exists()) return {};
    bool in_text = false, in_reading = false; // <rPh>: how a text is pronounced
    part.start = [&](std::string_view element, const char**) {
      in_text = element == "t" && !in_reading;
      in_reading |= element == "rPh";
    };
    part.end = [&](std::string_view element) {
      in_text = false;
      if (element == "rPh") in_reading = false;
      if (element == "si") ends_.push_back(all_.size());
    };
    part.text = [&](std::string_view text) {
      if (in_text) all_ += text;
    };
    for (;;) {
      TALLYMESH_TRY(const bool more, part.more());
      if (!more) return {};
      if (all_.size() + ends_.size() * sizeof(std::size_t) > xlsx_limits::max_shared_bytes)
        return make_error(errc::too_large, "the workbook has more than 256 MiB of texts");
    }
  }
  std::optional<std::string_view> at(std::string_view index) const {
    std::size_t i = 0;
    const auto [end, failed] = std::from_chars(index.data(), index.data() + index.size(), i);
    if (failed != std::errc{} || end != index.data() + index.size() || i >= ends_.size())
      return std::nullopt;
    const auto start = i == 0 ? 0 : ends_[i - 1];
    return std::string_view(all_).substr(start, ends_[i] - start);
  }

private:
  std::string all_;
  std::vector<std::size_t> ends_;
};

int number_of(std::string_view text) {
  int out = -1;
  std::from_chars(text.data(), text.data() + text.size(), out);
  return out;
}

/// Whether a number format shows a date or a time.
bool shows_time(int id, const std::map<int, std::string>& formats) {
  if (const auto own = formats.find(id); own != formats.end()) {
    bool quoted = false;
    for (const char c : own->second) {
      if (c == '"') quoted = !quoted;
      if (c == '[') quoted = true; // a colour or a condition
      if (c == ']') quoted = false;
      if (!quoted && std::string_view("ymdhsYMDHS").find(c) != std::string_view::npos)
        return true;
    }
    return false;
  }
  return (id >= 14 && id <= 22) || (id >= 27 && id <= 36) || (id >= 45 && id <= 47)
         || (id >= 50 && id <= 58);
}

/// For each cell style, whether it shows a date or a time.
result<std::vector<bool>> read_styles(zip_t* from) {
  xml_part part(from, "xl/styles.xml", xlsx_limits::max_description_bytes);
  std::vector<bool> out;
  if (!part.exists()) return out;
  std::map<int, std::string> formats;
  bool in_cells = false;
  part.start = [&](std::string_view element, const char** attributes) {
    if (element == "numFmt")
      formats[number_of(attribute(attributes, "numFmtId"))] =
          attribute(attributes, "formatCode");
    if (element == "cellXfs") in_cells = true;
    if (element == "xf" && in_cells)
      out.push_back(shows_time(number_of(attribute(attributes, "numFmtId")), formats));
  };
  part.end = [&](std::string_view element) {
    if (element == "cellXfs") in_cells = false;
  };
  TALLYMESH_CHECK(part.all());
  return out;
}

/// Days since 1899-12-30, or since 1904-01-01 in old workbooks of the Mac.
std::string day_text(double days, bool since_1904) {
  using namespace std::chrono;
  const auto first = since_1904 ? sys_days(year(1904) / 1 / 1) : sys_days(year(1899) / 12 / 30);
  const auto whole = std::floor(days);
  auto ms = std::llround((days - whole) * 86'400'000);
  auto day = first + std::chrono::days(static_cast<int>(whole));
  if (ms == 86'400'000) ms = 0, day += std::chrono::days(1);
  const year_month_day date(day);
  char out[40];
  int size = std::snprintf(out, sizeof out, "%04d-%02u-%02u", int(date.year()),
                           unsigned(date.month()), unsigned(date.day()));
  if (ms > 0)
    size += std::snprintf(out + size, sizeof out - static_cast<std::size_t>(size),
                          " %02d:%02d:%02d.%03d", static_cast<int>(ms / 3'600'000),
                          static_cast<int>(ms / 60'000 % 60), static_cast<int>(ms / 1000 % 60),
                          static_cast<int>(ms % 1000));
  return {out, static_cast<std::size_t>(size)};
}

/// Spreadsheets store 0.3 as 0.30000000000000004, and show 15 digits.
std::string number_text(std::string_view stored, double value) {
  if (stored.size() <= 15 && stored.find_first_of("eE") == stored.npos)
    return std::string(stored);
  if (std::abs(value) >= 1e15) { // digits are lost: written so that it is refused
    char out[40];
    return {out, static_cast<std::size_t>(std::snprintf(out, sizeof out, "%.14E", value))};
  }
  char out[400];
  const auto digits =
      value == 0 ? 1 : static_cast<int>(std::floor(std::log10(std::abs(value)))) + 1;
  std::string text(out, static_cast<std::size_t>(std::snprintf(
                            out, sizeof out, "%.*f", std::clamp(15 - digits, 0, 300), value)));
  if (text.find('.') != text.npos) text.erase(text.find_last_not_of('0') + 1);
  if (text.ends_with('.')) text.pop_back();
  return text;
}

struct workbook {
  std::string part; ///< of the wanted sheet
  bool since_1904 = false;
};

result<workbook> find_sheet(zip_t* from, const std::string& wanted) {
  workbook out;
  std::string id, names;
  xml_part book(from, "xl/workbook.xml", xlsx_limits::max_description_bytes);
  if (!book.exists()) return make_error(errc::malformed, "this is not an XLSX workbook");
  book.start = [&](std::string_view element, const char** attributes) {
    if (element == "workbookPr") {
      const auto flag = attribute(attributes, "date1904");
      out.since_1904 = flag == "1" || flag == "true";
    }
    if (element != "sheet") return;
    const auto name = attribute(attributes, "name");
    (names += names.empty() ? "" : ", ") += name;
    if (id.empty() && (wanted.empty() || name == wanted)) id = relation_in(attributes);
  };
  TALLYMESH_CHECK(book.all());
  if (id.empty())
    return make_error(errc::not_found, "there is no sheet " + wanted + "; the workbook has "
                                           + names.substr(0, 500));
  xml_part links(from, "xl/_rels/workbook.xml.rels", xlsx_limits::max_description_bytes);
  if (!links.exists()) return make_error(errc::malformed, "the workbook has no list of parts");
  links.start = [&](std::string_view element, const char** attributes) {
    if (element != "Relationship" || attribute(attributes, "Id") != id) return;
    const auto target = attribute(attributes, "Target");
    out.part =
        target.starts_with('/') ? std::string(target.substr(1)) : "xl/" + std::string(target);
  };
  TALLYMESH_CHECK(links.all());
  return out;
}

/// The column of a cell such as "AB12", from 0.
std::size_t column_of(std::string_view cell) {
  std::size_t out = 0;
  for (const char c : cell) {
    if (c < 'A' || c > 'Z' || out > 100'000) break;
    out = 26 * out + static_cast<std::size_t>(c - 'A' + 1);
  }
  return out == 0 ? 0 : out - 1;
}

} // namespace

struct xlsx_reader::state {
  struct row {
    std::size_t number = 0;
    std::vector<std::string> cells;
    std::size_t bytes = 0;
    std::string problem;
  };

  std::string name;
  archive file;
  shared_texts texts;
  std::vector<bool> times; ///< by style
  bool since_1904 = false;
  std::unique_ptr<xml_part> sheet;
  std::deque<row> ready; ///< of the blocks that were parsed
  row current;           ///< returned by next

  // The cell that is being parsed
  row filling;
  std::size_t column = 0;
  std::string type, text;
  int style = -1;
  bool in_value = false;

  void start(std::string_view element, const char** attributes) {
    if (element == "row") {
      const auto last = filling.number;
      filling = {};
      const auto number = number_of(attribute(attributes, "r"));
      filling.number = number > 0 ? static_cast<std::size_t>(number) : last + 1;
      column = 0;
    } else if (element == "c") {
      const auto place = attribute(attributes, "r");
      if (!place.empty()) column = column_of(place);
      type = attribute(attributes, "t");
      style = number_of(attribute(attributes, "s"));
      text.clear();
    }
    in_value = element == "v" || element == "t";
  }

  void add(std::string_view more) {
    if (in_value && text.size() <= text::row_limits::max_row_bytes) text += more;
  }

  void end(std::string_view element) {
    in_value = false;
    if (element == "c") {
      put(value_text());
      ++column;
    } else if (element == "row") {
      ready.push_back(std::move(filling));
      filling = {ready.back().number};
    }
  }

  void put(std::string value) {
    if (value.empty()) return;
    if (column >= text::row_limits::max_fields) {
      filling.problem = "more than 1024 fields";
      return;
    }
    filling.bytes += value.size();
    if (filling.bytes > text::row_limits::max_row_bytes) {
      filling.problem = "the row is larger than 256 KiB";
      return;
    }
    if (filling.cells.size() <= column) filling.cells.resize(column + 1);
    filling.cells[column] = std::move(value);
  }

  std::string value_text() {
    if (type == "s") {
      const auto found = texts.at(text);
      if (!found) filling.problem = "a cell refers to a text that does not exist";
      return std::string(found.value_or(""));
    }
    if (type == "b") return text == "1" ? "true" : "false";
    if (type == "e") filling.problem = "a cell holds the error " + text.substr(0, 40);
    if (type == "str" || type == "inlineStr" || type == "d" || type == "e" || text.empty())
      return text;
    double value = 0;
    const auto [at, failed] = std::from_chars(text.data(), text.data() + text.size(), value);
    if (failed != std::errc{} || at != text.data() + text.size()) return text;
    const bool is_time = style >= 0 && static_cast<std::size_t>(style) < times.size()
                         && times[static_cast<std::size_t>(style)];
    constexpr double last_day = 2'958'466; // after 9999-12-31
    if (is_time && value >= 0 && value < last_day) return day_text(value, since_1904);
    return number_text(text, value);
  }
};

xlsx_reader::xlsx_reader(std::unique_ptr<state> made) : state_(std::move(made)) {}
xlsx_reader::xlsx_reader(xlsx_reader&&) noexcept = default;
xlsx_reader& xlsx_reader::operator=(xlsx_reader&&) noexcept = default;
xlsx_reader::~xlsx_reader() = default;

result<xlsx_reader> xlsx_reader::open(const std::string& file, const std::string& sheet) {
  const auto in_file = [&](const error& why) {
    return make_error(why.code, file + ": " + why.context);
  };
  auto made = std::make_unique<state>();
  made->name = file;
  int why = 0;
  made->file.reset(::zip_open(file.c_str(), ZIP_RDONLY, &why));
  if (!made->file) return in_file(make_error(errc::malformed, "this is not an XLSX workbook"));
  const auto found = find_sheet(made->file.get(), sheet);
  if (!found) return in_file(found.error());
  made->since_1904 = found->since_1904;
  if (const auto read = made->texts.read(made->file.get()); !read) return in_file(read.error());
  auto times = read_styles(made->file.get());
  if (!times) return in_file(times.error());
  made->times = std::move(*times);
  made->sheet =
      std::make_unique<xml_part>(made->file.get(), found->part, xlsx_limits::max_part_bytes);
  if (!made->sheet->exists())
    return in_file(make_error(errc::malformed, "the sheet is missing in the workbook"));
  auto* const self = made.get();
  made->sheet->start = [self](std::string_view x, const char** all) { self->start(x, all); };
  made->sheet->end = [self](std::string_view x) { self->end(x); };
  made->sheet->text = [self](std::string_view x) { self->add(x); };

  xlsx_reader out(std::move(made));
  text::text_row names;
  TALLYMESH_TRY(const bool any, out.next_row(names));
  if (!any) return in_file(make_error(errc::malformed, "the sheet is empty"));
  if (const auto fault = text::column_fault(names); !fault.empty())
    return in_file(make_error(errc::malformed, fault));
  out.columns_.assign(names.cells.begin(), names.cells.end());
  return out;
}

/// The next row that is not blank.
result<bool> xlsx_reader::next_row(text::text_row& out) {
  auto& x = *state_;
  for (;;) {
    while (x.ready.empty()) {
      const auto more = x.sheet->more();
      if (!more) return make_error(more.error().code, x.name + ": " + more.error().context);
      if (!*more && x.ready.empty()) return false;
    }
    x.current = std::move(x.ready.front());
    x.ready.pop_front();
    if (x.current.cells.empty() && x.current.problem.empty()) continue;
    out.line = x.current.number;
    out.problem = x.current.problem;
    out.cells.assign(x.current.cells.begin(), x.current.cells.end());
    return true;
  }
}

result<bool> xlsx_reader::next(text::text_row& out) {
  TALLYMESH_TRY(const bool any, next_row(out));
  if (!any) return false;
  if (out.cells.size() > columns_.size() && out.problem.empty())
    out.problem = "a cell has no field name above it in the first row";
  out.cells.resize(std::max(columns_.size(), out.cells.size()));
  return true;
}

} // namespace tallymesh::tally
