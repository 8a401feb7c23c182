/* Reachability checks. Spin's own list of unreached states omits everything in a d_step, even one that is never enabled. So
 * each REACH prints its line when its condition first holds, and check_model.sh fails if one of them stays silent. */
hidden byte is_line_reached[1000];
#define REACH(condition)                                                               \
    if                                                                                 \
        ::!is_line_reached[__LINE__] && (condition)->is_line_reached[__LINE__] = true; \
    printf("REACHED %d\n", __LINE__)::else fi

/* The guard of a step that the search must take. */
#define WHEN(guard) (guard)->REACH(true)
