# Builds the example on its own. Copy this directory to start an application.
#   cmake -B build -DCMAKE_PREFIX_PATH=PREFIX        uses an installed library
#   cmake -B build -DMORTARMQ_GIT_URL=URL            fetches and builds it
cmake_minimum_required(VERSION 4.4)
project(mortarmq_example LANGUAGES C CXX)
set(CMAKE_CXX_STANDARD 23)

set(MORTARMQ_GIT_URL "" CACHE STRING "MortarMQ's repository; empty to use an installed library")
set(MORTARMQ_GIT_TAG main CACHE STRING "the branch, tag or commit to fetch")
if(MORTARMQ_GIT_URL)
  include(FetchContent)
  FetchContent_Declare(mortarmq GIT_REPOSITORY ${MORTARMQ_GIT_URL} GIT_TAG ${MORTARMQ_GIT_TAG})
  FetchContent_MakeAvailable(mortarmq)
else()
  find_package(mortarmq REQUIRED)
endif()

add_executable(example example.cc)
target_link_libraries(example PRIVATE mortarmq::mortarmq)
