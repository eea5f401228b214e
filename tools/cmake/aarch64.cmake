# Cross-compiles for 64-bit ARM, against the Debian packages that tools/release unpacks into build/sysroot-aarch64.
set(CMAKE_SYSTEM_NAME Linux)
set(CMAKE_SYSTEM_PROCESSOR aarch64)
set(CMAKE_C_COMPILER aarch64-linux-gnu-gcc)
set(CMAKE_CXX_COMPILER aarch64-linux-gnu-g++)
cmake_path(SET CMAKE_SYSROOT NORMALIZE ${CMAKE_CURRENT_LIST_DIR}/../../build/sysroot-aarch64)
foreach(kind LIBRARY INCLUDE PACKAGE)
  set(CMAKE_FIND_ROOT_PATH_MODE_${kind} ONLY)
endforeach()
set(CMAKE_FIND_ROOT_PATH_MODE_PROGRAM NEVER)
set(ENV{PKG_CONFIG_SYSROOT_DIR} ${CMAKE_SYSROOT})
set(ENV{PKG_CONFIG_LIBDIR} ${CMAKE_SYSROOT}/usr/lib/aarch64-linux-gnu/pkgconfig:${CMAKE_SYSROOT}/usr/share/pkgconfig)

# As on x86: char has a sign, and a product is rounded before it is added.
set(CMAKE_CXX_FLAGS_INIT "-fsigned-char -ffp-contract=off -Wno-psabi")
set(CMAKE_C_FLAGS_INIT ${CMAKE_CXX_FLAGS_INIT})
# Kylin and openEuler have pages of 64 KiB. A cross compiler finds mold with -B, but not with -fuse-ld.
set(TALLYMESH_MOLD OFF)
foreach(kind EXE SHARED MODULE)
  set(CMAKE_${kind}_LINKER_FLAGS_INIT "-Wl,-z,max-page-size=65536 -B/usr/libexec/mold")
endforeach()
