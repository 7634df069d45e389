import{a}from"./chunk-4ZKAXXNA.js";import"./chunk-UCMHGEGF.js";import"./chunk-MN6RLV4T.js";import"./chunk-GXOFKD72.js";import"./chunk-SQE76S5B.js";export{a as open};
