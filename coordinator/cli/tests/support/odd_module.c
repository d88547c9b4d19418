/* A PKCS#11 module with the oddities of cards' own modules, all at once, before a real module (MODULE, given to the
 * compiler): each card is in two slots, its label is zeros, it does not say that it was initialized, its private keys
 * tell nothing of their public half, nothing has a label that can be read, and what is refused is refused without the
 * length that the standard asks for. Its keys want the PIN each time, and it signs only with CKM_RSA_PKCS.
 * LOGINS names a file that gets a byte for each login of the user. */
#include <dlfcn.h>
#include <stdio.h>
#include <string.h>

typedef unsigned long ulong;
typedef struct { ulong type; void *value; ulong length; } attribute;
typedef struct { unsigned char version[2]; void *functions[68]; } function_list;
enum { GET_FUNCTION_LIST = 3, GET_SLOT_LIST = 4, GET_TOKEN_INFO = 6, OPEN_SESSION = 12, LOGIN = 18, GET_ATTRIBUTE_VALUE = 24 };
#define SECOND (1UL << 40)
enum { TOKEN_INITIALIZED = 0x400, USER = 1, PRIVATE_KEY = 3, SENSITIVE = 0x11, TYPE_INVALID = 0x12 };
enum { CLASS = 0, LABEL = 3, KEY_TYPE = 0x100, MODULUS = 0x120, PUBLIC_KEY_INFO = 0x129, EC_POINT = 0x181 };

enum { SIGN_INIT = 42, ALWAYS_AUTHENTICATE = 0x202, RSA_PKCS = 1, MECHANISM_INVALID = 0x70 };

static function_list *real, odd;

static ulong get_slot_list(unsigned char present, ulong *slots, ulong *count) {
    ulong (*call)(unsigned char, ulong *, ulong *) = real->functions[GET_SLOT_LIST];
    ulong half = *count / 2, result = call(present, slots, slots ? &half : count);
    if (!slots) { *count *= 2; return result; }
    for (ulong i = 0; i < half; i++) slots[half + i] = slots[i] | SECOND;
    *count = 2 * half;
    return result;
}

static ulong get_token_info(ulong slot, unsigned char *info) {
    ulong (*call)(ulong, unsigned char *) = real->functions[GET_TOKEN_INFO];
    ulong result = call(slot & ~SECOND, info), flags;
    memset(info, 0, 32);
    memcpy(&flags, info + 96, sizeof flags);
    flags &= ~(ulong)TOKEN_INITIALIZED;
    memcpy(info + 96, &flags, sizeof flags);
    return result;
}

static ulong open_session(ulong slot, ulong flags, void *application, void *notify, ulong *session) {
    ulong (*call)(ulong, ulong, void *, void *, ulong *) = real->functions[OPEN_SESSION];
    return call(slot & ~SECOND, flags, application, notify, session);
}

static ulong login(ulong session, ulong user, unsigned char *pin, ulong length) {
    ulong (*call)(ulong, ulong, unsigned char *, ulong) = real->functions[LOGIN];
    FILE *logins = fopen(LOGINS, "a");
    if (logins) { if (user == USER) fputc('.', logins); fclose(logins); }
    return call(session, user, pin, length);
}

static ulong get_attribute_value(ulong session, ulong object, attribute *attributes, ulong count) {
    ulong (*call)(ulong, ulong, attribute *, ulong) = real->functions[GET_ATTRIBUTE_VALUE];
    ulong class = 0;
    attribute asked = { CLASS, &class, sizeof class };
    call(session, object, &asked, 1);
    for (ulong i = 0; i < count; i++) {
        ulong type = attributes[i].type;
        if (type == ALWAYS_AUTHENTICATE && attributes[i].value) {
            *(unsigned char *)attributes[i].value = 1;
            return 0;
        }
        if (type == LABEL) return TYPE_INVALID;
        if (class == PRIVATE_KEY && (type == KEY_TYPE || type == MODULUS || type == PUBLIC_KEY_INFO || type == EC_POINT)) return SENSITIVE;
    }
    return call(session, object, attributes, count);
}

static ulong sign_init(ulong session, ulong *mechanism, ulong key) {
    ulong (*call)(ulong, ulong *, ulong) = real->functions[SIGN_INIT];
    return *mechanism == RSA_PKCS ? call(session, mechanism, key) : MECHANISM_INVALID;
}

ulong C_GetFunctionList(function_list **list) {
    void *module = dlopen(MODULE, RTLD_NOW | RTLD_LOCAL);
    ulong (*call)(function_list **) = module ? dlsym(module, "C_GetFunctionList") : NULL;
    if (!call || call(&real)) return 5;
    odd = *real;
    odd.functions[GET_FUNCTION_LIST] = C_GetFunctionList;
    odd.functions[GET_SLOT_LIST] = get_slot_list;
    odd.functions[GET_TOKEN_INFO] = get_token_info;
    odd.functions[OPEN_SESSION] = open_session;
    odd.functions[LOGIN] = login;
    odd.functions[GET_ATTRIBUTE_VALUE] = get_attribute_value;
    odd.functions[SIGN_INIT] = sign_init;
    *list = &odd;
    return 0;
}
