/* Included before each test file that shares a program with others. The build renames `main` there, and under its new
 * name it needs a prototype. */
#ifndef HR_TESTS_LIB_TEST_MAIN_H
#define HR_TESTS_LIB_TEST_MAIN_H

int main(void);

#endif
