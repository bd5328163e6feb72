# Runs at install time, with `source` and `destination` set. Installs README.md, docs/ and everything that a page links
# to, in the layout of the source, so that relative links work as they do there.
cmake_policy(VERSION 3.22)

# files_of(PATH RESULT): that file, or those below that folder, without what tools leave in a checkout.
function(files_of path result)
  set(files "${path}")
  if(IS_DIRECTORY "${source}/${path}")
    file(GLOB_RECURSE files RELATIVE "${source}" "${source}/${path}/*")
    list(FILTER files EXCLUDE REGEX "(^|/)([.][^/]*|__pycache__|node_modules|build|dist|[^/]*[.]egg-info)/")
  endif()
  set(${result} "${files}" PARENT_SCOPE)
endfunction()

# linked_by(PAGE RESULT): the files that a Markdown page links to.
function(linked_by page result)
  set(linked "")
  cmake_path(GET page PARENT_PATH folder)
  file(READ "${source}/${page}" text)
  string(REPLACE "](" "\nlink:" text "${text}") # CMake does not split a list whose items have unbalanced brackets
  string(REGEX MATCHALL "\nlink:[A-Za-z0-9_./-]+" links "${text}")
  foreach(link IN LISTS links)
    string(REPLACE "\nlink:" "" link "${link}")
    cmake_path(APPEND folder "${link}" OUTPUT_VARIABLE path)
    cmake_path(NORMAL_PATH path)
    if(EXISTS "${source}/${path}" AND NOT path MATCHES "^([.][.]?(/|$)|/)")
      files_of("${path}" files)
      list(APPEND linked ${files})
    endif()
  endforeach()
  set(${result} "${linked}" PARENT_SCOPE)
endfunction()

files_of(docs waiting)
list(FILTER waiting EXCLUDE REGEX "^docs/man/") # installed as manual pages
list(APPEND waiting README.md)
set(installed "")
while(waiting)
  list(POP_FRONT waiting file)
  if(NOT file IN_LIST installed)
    list(APPEND installed "${file}")
    cmake_path(GET file PARENT_PATH folder)
    file(INSTALL "${source}/${file}" DESTINATION "${destination}/${folder}" MESSAGE_NEVER
         FILE_PERMISSIONS OWNER_READ OWNER_WRITE GROUP_READ WORLD_READ)
    if(file MATCHES "[.]md$")
      linked_by("${file}" linked)
      list(APPEND waiting ${linked})
    endif()
  endif()
endwhile()
