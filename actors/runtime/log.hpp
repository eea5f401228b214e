// spdlog, for all actors. Any thread.
#pragma once

#include <spdlog/spdlog.h>

// This version of libfmt exports the function, but does not declare so. Each file that logs
// would take seconds to compile its own copy.
#if FMT_VERSION == 90100 && !defined(__clang__) // clang mangles its name differently
extern template void fmt::detail::vformat_to<char>(buffer<char>&, string_view, format_args,
                                                   locale_ref);
#endif
