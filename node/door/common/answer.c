#include "node/door/common/answer.h"

int64_t hr_seconds_up(int64_t ms)
{
    return ms / 1000 + (ms % 1000 != 0);
}
