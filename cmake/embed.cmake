# cmake -DNAME=name -DFROM=file -DTO=file.c -P embed.cmake: a file's bytes as the C array NAME, of length NAME_bytes.
file(READ "${FROM}" hex HEX)
string(REGEX REPLACE "(..)" "0x\\1," bytes "${hex}")
file(WRITE "${TO}" "#include <stddef.h>\n"
                   "const unsigned char ${NAME}[] = {${bytes}};\n"
                   "const size_t ${NAME}_bytes = sizeof(${NAME});\n")
