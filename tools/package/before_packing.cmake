# CPack runs this on the staged files. dpkg-shlibdeps then finds GCC's libraries in the package, and asks for no Debian package of them.
execute_process(COMMAND ${CMAKE_CURRENT_LIST_DIR}/gcc_runtime.py ${CPACK_TEMPORARY_DIRECTORY}/ALL_COMPONENTS_IN_ONE${CPACK_INSTALL_PREFIX}
  COMMAND_ERROR_IS_FATAL ANY)
