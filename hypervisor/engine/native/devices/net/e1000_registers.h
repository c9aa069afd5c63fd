// SPDX-License-Identifier: Apache-2.0
// The registers of the 82540EM, with the names of Intel's "PCI/PCI-X Family of Gigabit Ethernet
// Controllers Software Developer's Manual". A register's value here is its offset divided by four.
#pragma once

enum e1000_register {
    E1000_CTRL = 0x0000 / 4,
    E1000_STATUS = 0x0008 / 4,
    E1000_EECD = 0x0010 / 4,
    E1000_EERD = 0x0014 / 4,
    E1000_CTRL_EXT = 0x0018 / 4,
    E1000_MDIC = 0x0020 / 4,
    E1000_FCAL = 0x0028 / 4,
    E1000_FCAH = 0x002c / 4, // then FCT
    E1000_VET = 0x0038 / 4,
    E1000_ICR = 0x00c0 / 4,
    E1000_ITR = 0x00c4 / 4,
    E1000_ICS = 0x00c8 / 4,
    E1000_IMS = 0x00d0 / 4,
    E1000_IMC = 0x00d8 / 4,
    E1000_RCTL = 0x0100 / 4,
    E1000_FCTTV = 0x0170 / 4,
    E1000_TXCW = 0x0178 / 4,
    E1000_TCTL = 0x0400 / 4,
    E1000_TIPG = 0x0410 / 4,
    E1000_AIFS = 0x0458 / 4,
    E1000_LEDCTL = 0x0e00 / 4,
    E1000_PBA = 0x1000 / 4,
    E1000_FCRTL = 0x2160 / 4,
    E1000_FCRTH = 0x2168 / 4,
    E1000_RX = 0x2800 / 4, // a ring
    E1000_RSRPD = 0x2c00 / 4,
    E1000_TXDMAC = 0x3000 / 4,
    E1000_TX = 0x3800 / 4, // a ring
    E1000_TSPMT = 0x3830 / 4,
    E1000_STATISTICS = 0x4000 / 4,
    E1000_MPC = 0x4010 / 4,
    E1000_PRC64 = 0x405c / 4, // then five more sizes
    E1000_GPRC = 0x4074 / 4,
    E1000_BPRC = 0x4078 / 4,
    E1000_MPRC = 0x407c / 4,
    E1000_GPTC = 0x4080 / 4,
    E1000_GORC = 0x4088 / 4, // 64 bits, as GOTC, TOR and TOT
    E1000_GOTC = 0x4090 / 4,
    E1000_ROC = 0x40ac / 4,
    E1000_TOR = 0x40c0 / 4,
    E1000_TOT = 0x40c8 / 4,
    E1000_TPR = 0x40d0 / 4,
    E1000_TPT = 0x40d4 / 4,
    E1000_PTC64 = 0x40d8 / 4, // then five more sizes
    E1000_MPTC = 0x40f0 / 4,
    E1000_BPTC = 0x40f4 / 4,
    E1000_TSCTC = 0x40f8 / 4,
    E1000_TSCTFC = 0x40fc / 4,
    E1000_STATISTICS_END = 0x4100 / 4,
    E1000_RXCSUM = 0x5000 / 4,
    E1000_MTA = 0x5200 / 4,
    E1000_RA = 0x5400 / 4,
    E1000_VFTA = 0x5600 / 4,
    E1000_WUC = 0x5800 / 4, // then the other wake-up and management registers
    E1000_REGISTERS = 0x5900 / 4,
};

// The registers of a ring, from E1000_RX or E1000_TX.
enum {
    E1000_BASE_LOW = 0,
    E1000_BASE_HIGH = 1,
    E1000_LENGTH = 2,
    E1000_HEAD = 4,
    E1000_TAIL = 6,
    E1000_DELAY = 8,
    E1000_DCTL = 10,
    E1000_ABSOLUTE_DELAY = 11,
};

// Interrupt causes
enum {
    E1000_TXDW = 1 << 0,
    E1000_TXQE = 1 << 1,
    E1000_LSC = 1 << 2,
    E1000_RXDMT0 = 1 << 4,
    E1000_RXO = 1 << 6,
    E1000_RXT0 = 1 << 7,
    E1000_MDAC = 1 << 9,
    E1000_TXD_LOW = 1 << 15,
    E1000_SRPD = 1 << 16,
    E1000_CAUSES = 0x1ffff,
};

enum {
    E1000_CTRL_RST = 1 << 26,
    E1000_CTRL_VME = 1 << 30,
    E1000_STATUS_LU = 1 << 1,

    E1000_RCTL_EN = 1 << 1,
    E1000_RCTL_SBP = 1 << 2,
    E1000_RCTL_UPE = 1 << 3,
    E1000_RCTL_MPE = 1 << 4,
    E1000_RCTL_LPE = 1 << 5,
    E1000_RCTL_RDMTS_SHIFT = 8,
    E1000_RCTL_MO_SHIFT = 12,
    E1000_RCTL_BAM = 1 << 15,
    E1000_RCTL_BSIZE_SHIFT = 16,
    E1000_RCTL_VFE = 1 << 18,
    E1000_RCTL_BSEX = 1 << 25,
    E1000_RCTL_SECRC = 1 << 26,

    E1000_TCTL_EN = 1 << 1,
    E1000_TCTL_PSP = 1 << 3,
};
