// Starts a program of a release with the loader and the libraries that come with it. It is
// linked statically, and installed under the name of each program. README.md shows the
// directories.
#include <cerrno>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <string>
#include <unistd.h>
#include <vector>

namespace {

namespace fs = std::filesystem;

constexpr int exit_cannot_run = 127;

bool is_readable(const char* path) { return ::access(path, R_OK) == 0; }

/// The libraries would look for these files where Debian has them.
void set_environment(const fs::path& libraries) {
  ::setenv("GCONV_PATH", (libraries / "gconv").c_str(), 1);
  ::setenv("LOCPATH", (libraries / "locale").c_str(), 1);
  ::setenv("MARIADB_PLUGIN_DIR", (libraries / "mariadb").c_str(), 0);
  // The host keeps its own time zones up to date, and decides whom to trust.
  if (!is_readable("/usr/share/zoneinfo/UTC"))
    ::setenv("TZDIR", (libraries / "zoneinfo").c_str(), 0);
  if (is_readable("/usr/lib/ssl/cert.pem")) return;
  for (const auto* authorities : {"/etc/pki/tls/certs/ca-bundle.crt", "/etc/ssl/ca-bundle.pem",
                                  "/etc/ssl/certs/ca-certificates.crt"})
    if (is_readable(authorities)) ::setenv("SSL_CERT_FILE", authorities, 0);
}

} // namespace

int main(int argc, char** argv) {
  std::error_code failure;
  const auto self = fs::read_symlink("/proc/self/exe", failure);
  if (failure) {
    std::fprintf(stderr, "/proc/self/exe: %s; mount /proc\n", failure.message().c_str());
    return exit_cannot_run;
  }
  const auto home = self.parent_path(), libraries = home / "lib";
  std::string search_path = libraries;
  if (search_path.find_first_of(":;$") != search_path.npos) { // the loader interprets these
    std::fprintf(stderr, "%s: move it to a path without `:`, `;` and `$`\n", home.c_str());
    return exit_cannot_run;
  }
  // An ODBC driver of the host may need it.
  if (const auto* more = std::getenv("LD_LIBRARY_PATH"); more != nullptr && *more != '\0')
    search_path.append(":").append(more);
  set_environment(libraries);

  // The process gets the name of this link to the loader.
  const auto loader = home / "loader" / self.filename();
  const auto program = home / "programs" / self.filename();
  std::vector<const char*> arguments{loader.c_str(), "--library-path", search_path.c_str(),
                                     "--argv0",      self.c_str(),     program.c_str()};
  for (int i = 1; i < argc; ++i)
    arguments.push_back(argv[i]);
  arguments.push_back(nullptr);
  ::execv(loader.c_str(), const_cast<char**>(arguments.data()));
  std::fprintf(stderr, "%s: %s; unpack the whole archive, and link to its programs\n",
               loader.c_str(), std::strerror(errno));
  return exit_cannot_run;
}
