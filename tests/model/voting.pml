/* The voting rules for four nodes, one of them Byzantine, and three views. README.md explains the
 * simplifications; check.sh runs the model in spin.
 *
 * NO_S7_1, NO_S7_3, NO_S7_3_NULL, NO_S7_4, NO_S7_5, NO_S8 and NO_S9 each remove one rule. */

#define HONEST 3
#define NEEDED 2 /* honest votes in a quorum of three, because the Byzantine node always votes */
#define VIEWS 3

#ifdef NO_S7_1
#define S7_1 0
#else
#define S7_1 1
#endif
#ifdef NO_S7_3
#define S7_3 0
#else
#define S7_3 1
#endif
#ifdef NO_S7_3_NULL
#define S7_3_NULL 0
#else
#define S7_3_NULL 1
#endif
#ifdef NO_S7_4
#define S7_4 0
#else
#define S7_4 1
#endif
#ifdef NO_S7_5
#define S7_5 0
#else
#define S7_5 1
#endif
#ifdef NO_S8
#define S8 0
#define EARLY /* nullify after finalize needs separate finalize steps */
#else
#define S8 1
#endif
#ifdef NO_S9
#define S9 0
#else
#define S9 1
#endif

/* The votes of each honest node, with five bits for each view: notarize for the first (0) or second
 * (1) block, nullify (2), and with EARLY finalize for the first (3) or second (4) block. */
int node[HONEST];

/* Block 1 is the genesis block. View v has the blocks 2v and 2v + 1, in the order of their first
 * votes. The Byzantine leader chooses the parent of a block at its first honest vote. 0: no vote
 * yet. */
#define GENESIS 1
#define BLOCK(v, x) (2 * (v) + (x))
#define VIEW_OF(b) ((b) / 2)
#define NUMBER_OF(b) ((b) % 2)
byte parent[2 * VIEWS + 2];

#define BIT(i, v, k) ((node[i] >> (5 * ((v) - 1) + (k))) & 1)
#define SET(i, v, k) node[i] = node[i] | (1 << (5 * ((v) - 1) + (k)))
#define NOTARIZED(i, v) (BIT(i, v, 0) || BIT(i, v, 1))
#define NULLIFIED(i, v) BIT(i, v, 2)
#define FINALIZED(i, v) (BIT(i, v, 3) || BIT(i, v, 4))

/* Certificates. Every node can receive each certificate that is possible. */
#define QUORUM(v, k) (BIT(0, v, k) + BIT(1, v, k) + BIT(2, v, k) >= NEEDED)
#define NOTARIZATION(v, x) QUORUM(v, x)
#define NULLIFICATION(v) QUORUM(v, 2)
#define CLEARED(v) (NOTARIZATION(v, 0) || NOTARIZATION(v, 1) || NULLIFICATION(v)) /* S5 */
#define CERTIFIED(b) ((b) == GENESIS || NOTARIZATION(VIEW_OF(b), NUMBER_OF(b)))

/* S9: a node signs finalize for a notarized block if it has not signed nullify. Without EARLY, all
 * nodes count that can still do this. */
#define MAY_FINALIZE(i, v, x) (NOTARIZATION(v, x) && (!S9 || !NULLIFIED(i, v)))
#ifdef EARLY
#define FINALIZATION(v, x) QUORUM(v, 3 + (x))
#else
#define FINALIZATION(v, x) \
  (MAY_FINALIZE(0, v, x) + MAY_FINALIZE(1, v, x) + MAY_FINALIZE(2, v, x) >= NEEDED)
#endif
#define FINAL(v) (FINALIZATION(v, 0) || FINALIZATION(v, 1))

/* S7.1: view v can be the current view of a node if all lower views are cleared and the node has
 * not signed notarize in a later one. */
#define NOTARIZE_BITS 3171 /* the first two of each view */
#define LATER(i, v) ((node[i] & NOTARIZE_BITS) >> (5 * (v)))
#define CURRENT(i, v) \
  (!S7_1 || (LATER(i, v) == 0 && (v == 1 || CLEARED(1)) && (v <= 2 || CLEARED(2))))

/* S7.5: all views between the view of the parent b and v are nullified. */
#define OVER(u, b, v) (u <= VIEW_OF(b) || u >= (v) || NULLIFICATION(u))
#define GAP(b, v) (!S7_5 || (OVER(1, b, v) && OVER(2, b, v)))

hidden int swapped;
hidden byte at, final_below;

/* Honest nodes are interchangeable. Sorting them leaves one of six equivalent states. */
inline in_order(a, b) {
  if
  :: node[a] > node[b] -> swapped = node[a]; node[a] = node[b]; node[b] = swapped
  :: else
  fi
}

/* The final block of view v, if there is one, descends from that of view u. */
inline check_chain(u, v) {
  if
  :: FINAL(u) && FINAL(v) ->
     at = (FINALIZATION(v, 0) -> BLOCK(v, 0) : BLOCK(v, 1));
     final_below = (FINALIZATION(u, 0) -> BLOCK(u, 0) : BLOCK(u, 1));
     do
     :: VIEW_OF(at) > u -> at = parent[at]
     :: else -> break
     od;
     assert(at == final_below) /* agreement */
  :: else
  fi
}

inline check_view(v) {
  assert(!(FINAL(v) && NULLIFICATION(v))); /* S10 would halt */
  assert(!(NOTARIZATION(v, 0) && NOTARIZATION(v, 1)))
}

inline settle() {
  in_order(0, 1); in_order(1, 2); in_order(0, 1);
  check_view(1); check_view(2); check_view(3);
  check_chain(1, 2); check_chain(1, 3); check_chain(2, 3);
  at = 0; final_below = 0; swapped = 0
}

/* S7: node i may notarize block x of view v with the parent b. */
#define MAY_NOTARIZE(i, v, x, b) \
  (CURRENT(i, v) && (S7_3 -> !NOTARIZED(i, v) : !BIT(i, v, x)) \
   && (!S7_3_NULL || !NULLIFIED(i, v)) \
   && (x == 0 || parent[BLOCK(v, 0)] != 0) \
   && (parent[BLOCK(v, x)] == 0 || parent[BLOCK(v, x)] == b) \
   && (b == GENESIS || parent[b] != 0) \
   && (!S7_4 || CERTIFIED(b)) && GAP(b, v))
#define NOTARIZE(i, v, x, b) \
  :: MAY_NOTARIZE(i, v, x, b) -> SET(i, v, x); parent[BLOCK(v, x)] = b; \
     printf("a node notarizes block %d of view %d, whose parent is block %d\n", BLOCK(v, x), v, b)

/* S8: a timer may expire at any time, and any view may be skipped in advance (S8.5). */
#define NULLIFY(i, v) \
  :: !NULLIFIED(i, v) && (!S8 || !FINALIZED(i, v)) -> SET(i, v, 2); \
     printf("a node nullifies view %d\n", v)

#ifdef EARLY
#define FINALIZE(i, v, x) \
  :: MAY_FINALIZE(i, v, x) && !FINALIZED(i, v) -> SET(i, v, 3 + x); \
     printf("a node finalizes block %d of view %d\n", BLOCK(v, x), v)
#else
#define FINALIZE(i, v, x)
#endif

#define STEPS_OF(i) \
  NOTARIZE(i, 1, 0, 1) NOTARIZE(i, 1, 1, 1) \
  NOTARIZE(i, 2, 0, 1) NOTARIZE(i, 2, 0, 2) NOTARIZE(i, 2, 0, 3) \
  NOTARIZE(i, 2, 1, 1) NOTARIZE(i, 2, 1, 2) NOTARIZE(i, 2, 1, 3) \
  NOTARIZE(i, 3, 0, 1) NOTARIZE(i, 3, 0, 2) NOTARIZE(i, 3, 0, 3) NOTARIZE(i, 3, 0, 4) \
  NOTARIZE(i, 3, 0, 5) \
  NOTARIZE(i, 3, 1, 1) NOTARIZE(i, 3, 1, 2) NOTARIZE(i, 3, 1, 3) NOTARIZE(i, 3, 1, 4) \
  NOTARIZE(i, 3, 1, 5) \
  NULLIFY(i, 1) NULLIFY(i, 2) NULLIFY(i, 3) \
  FINALIZE(i, 1, 0) FINALIZE(i, 1, 1) FINALIZE(i, 2, 0) FINALIZE(i, 2, 1) FINALIZE(i, 3, 0) \
  FINALIZE(i, 3, 1)

init {
end: /* the nodes may stop in any state */
  do
  :: atomic {
       if
       STEPS_OF(0)
       STEPS_OF(1)
       STEPS_OF(2)
       fi;
       d_step { settle() }
     }
  od
}
