/* Link: a node of an intrusive circular list, or the list's head. A link that is in no list points to itself.
 *
 * Thread: the owner's. Pure. Memory: the caller's. */
#ifndef HR_NODE_NET_LINK_H
#define HR_NODE_NET_LINK_H

struct hr_link {
    struct hr_link *prev, *next;
};

static inline void hr_link_init(struct hr_link *link)
{
    link->prev = link;
    link->next = link;
}

static inline bool hr_link_is_alone(const struct hr_link *link)
{
    return link->next == link;
}

static inline void hr_link_append(struct hr_link *list, struct hr_link *link)
{
    link->prev = list->prev;
    link->next = list;
    list->prev->next = link;
    list->prev = link;
}

static inline void hr_link_remove(struct hr_link *link)
{
    link->prev->next = link->next;
    link->next->prev = link->prev;
    hr_link_init(link);
}

#endif
