import{a}from"./chunk-L332OSAO.js";import"./chunk-4UBNW7NY.js";import"./chunk-IXN2IFAN.js";import"./chunk-XUMF6FZ5.js";import"./chunk-SQE76S5B.js";export{a as open};
