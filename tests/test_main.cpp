// main() of every Boost.Test executable.
#include "messages/base/keys.hpp"

#include <boost/test/unit_test.hpp>
#include <cstdlib>

static bool initialise() {
  tallymesh::initialise_crypto();
  return true;
}

int main(int argc, char** argv) {
  // Boost.Test would catch a crash, and jump from the thread that has crashed to the stack of
  // the main thread. With actors, the test can then hang until its time limit. It would also
  // take the signal away from a sanitizer.
  setenv("BOOST_TEST_CATCH_SYSTEM_ERRORS", "no", 0);
  return boost::unit_test::unit_test_main(&initialise, argc, argv);
}
