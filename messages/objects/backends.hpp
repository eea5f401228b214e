// The two kinds of object store, for `open_object_store`. Only this folder includes
// this header. Any thread.
#pragma once

#include "messages/objects/object_store.hpp"

namespace tallymesh::objects {

/// No part may be empty or begin with a dot, so a name cannot leave its store.
bool is_object_name(std::string_view name);
/// Errors: storage.
result<void> check_object_name(const std::string& name);

std::unique_ptr<object_store> open_directory(const std::filesystem::path& root);
/// Errors: bad_config.
result<std::unique_ptr<object_store>> open_bucket(const location& where);

} // namespace tallymesh::objects
