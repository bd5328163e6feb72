/* The dashboard's files in this folder, embedded by the build. */
#ifndef HR_NODE_DOOR_WEB_FILES_H
#define HR_NODE_DOOR_WEB_FILES_H

#include <stddef.h>

struct hr_web_file {
    const char *name, *content_type;
    const unsigned char *at;
    const size_t *bytes;
};

/* The last one's name is NULL. */
extern const struct hr_web_file hr_web_files[];

/* page.css, which the chaos reports share. */
extern const unsigned char hr_web_page_css[];
extern const size_t hr_web_page_css_bytes;

#endif
