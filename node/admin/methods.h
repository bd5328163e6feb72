/* Admin methods: dispatches the calls that touch no counter. Threading: see control.h. */
#ifndef HR_NODE_ADMIN_METHODS_H
#define HR_NODE_ADMIN_METHODS_H

#include "node/admin/control.h"

void hr_admin_answer(struct hr_control *control, const struct hr_call *call, struct hr_now now, struct hr_packer *out);

#endif
