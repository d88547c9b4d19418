/* A PKCS#11 module without readers that appends a letter to the file EVENTS (given to the compiler) when it is Loaded,
 * Initialized, Finalized and Unloaded. After the file BROKEN appears, it fails until it is initialized again. */
#include <stdio.h>
#include <unistd.h>

typedef unsigned long ulong;
typedef struct { unsigned char version[2]; void *functions[68]; } function_list;
enum { INITIALIZE = 0, FINALIZE = 1, GET_SLOT_LIST = 4, GENERAL_ERROR = 5 };

static ulong note(char event) {
    FILE *events = fopen(EVENTS, "a");
    if (events) { fputc(event, events); fclose(events); }
    return 0;
}

__attribute__((constructor)) static void loaded(void) { note('L'); }
__attribute__((destructor)) static void unloaded(void) { note('U'); }
static ulong initialize(void *arguments) { unlink(BROKEN); return note('I'); }
static ulong finalize(void *reserved) { return note('F'); }

static ulong get_slot_list(unsigned char present, ulong *slots, ulong *count) {
    *count = 0;
    return access(BROKEN, F_OK) == 0 ? GENERAL_ERROR : 0;
}

ulong C_GetFunctionList(function_list **list) {
    static function_list own = { { 2, 40 }, { [INITIALIZE] = initialize, [FINALIZE] = finalize, [GET_SLOT_LIST] = get_slot_list } };
    *list = &own;
    return 0;
}
